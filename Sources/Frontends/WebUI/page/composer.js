// The message composer: the text field, attachments, model picker and options.

import { $, button, icon, iconButton, make, many, toast } from "./nodes.js";
import { fit, isSending } from "./log.js";
import { readText } from "./files.js";
import { beginningOf, lengthOf, roomOf } from "./memory.js";
import { mesh, models } from "./mesh.js";
import { recall, remember } from "./remember.js";

const field = $("prompt");
/// The attached files: `name`, `text`, and `excess`, the number of tokens over the model's limit.
let files = [];
/// The chat whose draft is in the field.
let place = "new";
let actions = {};

/// The model of the open chat's last response.
let chatModel = "";

/// The selected model's name, whether or not it is available right now.
export const chosenName = () => $("model").value;

/// Selects the model that the open chat last used. An empty name leaves the selection unchanged.
export function followChat(name) {
  chatModel = name;
  if (name && name !== chosenName()) $("model").replaceChildren(new Option("", name));
  drawModels();
}

/// Selects an available model, as if the user had picked it.
export function choose(name) {
  $("model").value = name;
  $("model").onchange();
}

export const chosenModel = () => models?.find(({ id }) => id === $("model").value) || null;

export function settings() {
  return {
    system: $("system").value.trim(), length: +$("length").value || null,
    temperature: $("temperature").value ? +$("temperature").value : null,
  };
}
export const chosenSeed = () => $("seed").value.trim();

/// `send(text, files)` submits a message and returns whether it succeeded. `stop()` stops the
/// response, `editLast()` edits the user's last message, and `modelChanged()` reports a new choice.
export function begin(given) {
  actions = given;
  $("ask").onsubmit = event => {
    event.preventDefault();
    if ($("send").dataset.does === "stop") actions.stop(); else submit();
  };
  field.oninput = () => { fit(field); keepDraft(); };
  field.onkeydown = event => {
    if (isSending(event)) { event.preventDefault(); submit(); }
    if (event.key === "ArrowUp" && !field.value) { event.preventDefault(); actions.editLast(); }
  };
  $("add").onclick = () => $("file").click();
  $("file").onchange = () => { add($("file").files); $("file").value = ""; };
  field.onpaste = event => {
    if (!event.clipboardData.files.length) return;
    event.preventDefault();
    add(event.clipboardData.files);
  };
  for (const kind of ["dragover", "dragleave", "drop"]) document.addEventListener(kind, drop);
  $("more").onclick = () => {
    $("options").hidden = !$("options").hidden;
    $("more").setAttribute("aria-expanded", String(!$("options").hidden));
    if (!$("options").hidden) $("system").focus();
  };
  $("options").onkeydown = event => { if (event.key === "Enter") { event.preventDefault(); field.focus(); } };
  const options = ["system", "temperature", "length", "seed"];
  // Highlight the button while an option is set, as a reminder.
  const mark = () => $("more").classList.toggle("set", options.some(name => $(name).value));
  for (const name of options) {
    $(name).value = recall(`option-${name}`);
    $(name).oninput = () => { remember(`option-${name}`, $(name).value); mark(); };
  }
  mark();
  $("model").onchange = () => { remember("model", $("model").value); measureAll(); actions.modelChanged(); };
}

function submit() {
  const text = field.value.trim();
  if (!text && !files.length) return field.focus();
  const long = files.find(({ excess }) => excess > 0);
  if (long) {
    $("files").querySelector(".long button")?.focus();
    return toast(`${long.name} is too long for this model. Truncate it or remove it.`);
  }
  const asked = files.map(({ name, text }) => ({ name, text }));
  field.value = "";
  keepDraft();
  if (actions.send(text, asked)) files = []; else field.value = text;
  keepDraft();
  fit(field);
  drawFiles();
}

const keepDraft = () => remember(`draft-${place}`, field.value, "sessionStorage");

/// Switches to a chat's draft. Drafts survive a reload.
export function turnTo(chat) {
  place = chat || "new";
  field.value = recall(`draft-${place}`, "sessionStorage");
  fit(field);
}

export function setBusy(isBusy) {
  const does = isBusy ? "stop" : "send";
  if ($("send").dataset.does === does) return;
  $("send").dataset.does = does;
  const label = isBusy ? "Stop" : "Send";
  $("send").replaceChildren(icon(isBusy ? "stop" : "up"));
  $("send").setAttribute("aria-label", label);
  $("send").title = label;
}

export function drawModels() {
  const ready = (models || []).map(({ id }) => id), chosen = $("model").value || recall("model");
  // A model whose computers have left stays selected, so that its chat waits instead of switching.
  const isKnown = (mesh.models || []).some(({ name }) => name === chosen);
  const isKept = chosen && !ready.includes(chosen) && (isKnown || chosen === chatModel);
  const names = isKept ? [...ready, chosen] : ready;
  const labels = names.map(name => ready.includes(name) ? name : `${name} (unavailable)`);
  if (labels.join("\n") !== [...$("model").options].map(({ text }) => text).join("\n")) {
    $("model").replaceChildren(...names.map((name, index) => new Option(labels[index], name)));
    if (names.includes(chosen)) $("model").value = chosen;
    measureAll();
  }
  $("model").hidden = !names.length;
  const [first] = models || [];
  $("offer").textContent = !models ? "Looking for models…"
    : !first ? "No model is ready yet. You can still send a message: it runs as soon as a model is available."
    : "The same prompt and seed always give the same response, whichever computers run it.";
}

// Files

function drop(event) {
  if (!event.dataTransfer?.types.includes("Files")) return;
  event.preventDefault();
  document.body.classList.toggle("dropping", event.type === "dragover");
  if (event.type === "drop") add(event.dataTransfer.files);
}

async function add(list) {
  for (const file of [...list]) {
    try {
      const entry = { name: file.name, text: await readText(file) };
      files.push(entry);
      drawFiles();
      measure(entry);
    } catch (error) { toast(error.message); }
  }
  field.focus();
}

const measureAll = () => { for (const file of files) measure(file); };

/// Checks whether a file fits in the context. If the check fails, the request reports any overflow.
async function measure(file) {
  const model = chosenModel();
  if (!model?.context_length) return;
  try { file.excess = await lengthOf(file.text, model) - roomOf(model); } catch { file.excess = 0; }
  drawFiles();
}

async function shorten(file) {
  const model = chosenModel();
  try {
    // Leave room for the message.
    file.text = await beginningOf(file.text, model, roomOf(model) * 0.9);
    file.isCut = true;
  } catch (error) { toast(error.message); }
  await measure(file);
  field.focus();
}

function drawFiles() {
  $("files").replaceChildren(...files.map(file => {
    const node = make("li", file.excess > 0 ? "chip long" : "chip", icon("file"), make("span", "", file.name));
    if (file.excess > 0) {
      node.append(make("span", "hush", `too long by ${many(file.excess, "token")}`),
        button("Truncate", () => shorten(file), "plain"));
    } else if (file.isCut) node.append(make("span", "hush", "truncated"));
    node.append(iconButton("close", `Remove ${file.name}`, () => {
      files = files.filter(each => each !== file);
      drawFiles();
      field.focus();
    }));
    return node;
  }));
}
