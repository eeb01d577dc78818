// The card that shows the running or most recent download, pin, unload or deletion.

import { fleetModel, idOf, isReady } from "./mesh.js";
import { $, isolated, many, size, tell, toast } from "./nodes.js";
import { action, dismiss, refused, send } from "./owner.js";
import { recall, remember } from "./remember.js";

let announced = "";

/// `choose(name)` selects a model for the open chat.
export function begin(choose) {
  $("action-cancel").onclick = () => send("cancel", {}).catch(error => toast(error.message));
  $("action-use").onclick = () => {
    const own = fleetModel(action.model);
    choose(own ? idOf(own) : action.model);
    dismiss();
  };
  $("action-dismiss").onclick = () => { dismiss(); $("models").focus(); };
}

/// The name of an action's model, which may be given as a digest. It is remembered, because a
/// deleted model leaves the list.
function nameOf(model) {
  if (fleetModel(model)) remember("action-model", JSON.stringify([model, fleetModel(model).name]));
  const [known, name] = JSON.parse(recall("action-model") || "[]");
  return known === model ? name : model;
}

/// The forms of each step's verb.
const verbs = {
  fetch: ["download", "Downloading", "Downloaded"], load: ["load", "Loading", "Pinned"],
  unload: ["unload", "Unloading", "Unloaded"], delete: ["delete", "Deleting", "Deleted"],
};

function title({ state, step, source, model }) {
  const name = isolated(!model || step === "fetch" && state !== "done" ? source : nameOf(model));
  const [verb, doing, done] = verbs[source && state === "done" ? "fetch" : step];
  return `${{ running: doing, done, canceled: `Stopped ${doing.toLowerCase()}`, failed: `Could not ${verb}` }[state]} ${name}`;
}

/// How far an action is, as a fraction (null if unknown) and in words.
function extent({ step, bytes, totalBytes, layers, loadedLayers }) {
  if (step === "load" && layers) return [loadedLayers / layers, `${loadedLayers} of ${many(layers, "layer")}`];
  if (step !== "fetch" || !totalBytes) return [null, ""];
  return bytes < totalBytes ? [bytes / totalBytes, `${size(bytes)} of ${size(totalBytes)}`] : [null, "Importing…"];
}

export function draw() {
  const shown = refused || action, card = $("action");
  card.hidden = !shown || shown.id === recall("dismissed");
  if (card.hidden) return;
  const { state, step, model, error, warnings = [] } = shown, isRunning = state === "running";
  const [share, words] = extent(shown), hadFocus = document.activeElement === $("action-cancel");
  const write = (id, text) => {
    if ($(id).textContent !== text) $(id).textContent = text;
    $(id).hidden = !text;
  };
  Object.assign(card.dataset, { state, step });
  write("action-title", title(shown));
  write("action-detail", isRunning ? words : "");
  write("action-message", error || warnings.join("\n"));
  if (share === null) $("action-progress").removeAttribute("value"); else $("action-progress").value = share;
  $("action-progress").hidden = $("action-cancel").hidden = !isRunning;
  $("action-dismiss").hidden = isRunning;
  const canChat = isReady(model) || fleetModel(model)?.kind === "chat";
  $("action-use").hidden = state !== "done" || step === "unload" || step === "delete" || !canChat;
  if (hadFocus && !isRunning) card.focus();
  if (announced !== title(shown)) tell(announced = title(shown));
}
