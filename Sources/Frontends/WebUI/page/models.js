// Model management: suggestions, downloads, loading and unloading. The server's owner gets buttons,
// and everyone else the commands to type.

import { call, useOwnerToken } from "./gateway.js";
import * as earnings from "./earnings.js";
import * as jobs from "./jobs.js";
import { $, button, copyButton, make, many, size, tell, toast } from "./nodes.js";
import { mesh, models, refresh } from "./mesh.js";
import { recall, remember } from "./remember.js";

/// The owner token, once the server has accepted it.
let token = "";
/// An owner token from the URL that the server has yet to check. A wrong one displaces nothing.
let offered = "";
/// The running or most recent action, from `GET /mesh/action`, or null.
let action = null;
/// The number of actions and cancellations sent, and of those that await their response.
let sentCount = 0, pendingCount = 0;
/// Settles once the last of them has its response.
let lastSent = Promise.resolve();
let timer, drawn = "", announced = "";
let given = {};

/// `choose(name)` selects a model for the open chat.
export function begin(callbacks) {
  given = callbacks;
  $("fetch-form").onsubmit = event => {
    event.preventDefault();
    const name = $("fetch-name").value.trim();
    start("fetch", { source: $("fetch-source").value.trim(), ...(name && { name }) });
  };
  $("action-cancel").onclick = () => send("cancel", {}).catch(error => toast(error.message));
  $("action-use").onclick = () => { const { model } = action; dismiss(); given.choose(model); };
  $("action-dismiss").onclick = dismiss;
}

/// Takes the owner token that `bored page` puts in the URL, and removes it from the address bar.
export function takeToken() {
  const found = location.hash.match(/^#owner=(\w+)$/);
  if (!found) return;
  useOwnerToken(offered = found[1]);
  history.replaceState(null, "", location.pathname + location.search);
  poll();
}

/// Redraws after a change of the mesh, and picks up actions that another tab has started.
export function update() {
  draw();
  poll();
}

// Requests

async function poll() {
  clearTimeout(timer);
  const tried = offered || token || recall("owner"), count = sentCount;
  if (!tried || pendingCount) return;
  try {
    const reply = await (await call("mesh/action", { headers: { "X-Owner-Token": tried } })).json();
    if (offered === tried) offered = "";
    remember("owner", token = tried);
    // A response that was overtaken by a click is out of date.
    if (count === sentCount && !pendingCount) show(reply.action);
  } catch (error) {
    // The next poll of the mesh retries after any other error.
    if (error.status !== 403) return;
    if (offered === tried) offered = "";
    useOwnerToken(offered);
    if (recall("owner") === tried) remember("owner", "");
    if (token === tried) { token = ""; action = null; }
    draw();
    poll();
  }
}

/// Sends one request at a time. A quick cancellation could otherwise overtake its action, or its response could.
function send(verb, fields) {
  const headers = { "X-Owner-Token": token, "Content-Type": "application/json" };
  sentCount++;
  pendingCount++;
  const sent = lastSent.then(async () => {
    try {
      show((await (await call(`mesh/${verb}`, { method: "POST", headers, body: JSON.stringify(fields) })).json()).action);
    } finally { pendingCount--; }
  });
  lastSent = sent.catch(() => {});
  return sent;
}

/// The action that the server refused to start, shown until it is dismissed or another one starts.
let refused = null;

async function start(step, fields) {
  const before = action;
  refused = null;
  action = { state: "running", step, source: fields.source, model: fields.model };
  draw();
  $("action").focus();
  try { await send(step, fields); } catch (error) {
    refused = { ...action, state: "failed", error: error.message };
    action = before;
    draw();
  }
}

function show(latest) {
  const hasEnded = action?.state === "running" && latest?.state !== "running";
  action = latest;
  draw();
  if (hasEnded) refresh();
  clearTimeout(timer);
  if (action?.state === "running") timer = setTimeout(poll, 500);
}

function dismiss() {
  if (action && action.state !== "running") remember("dismissed", action.id);
  refused = null;
  draw();
  $("models").focus();
}

// The current action

function title({ state, step, source, model }) {
  const name = step === "fetch" && state !== "done" ? source : model || source;
  const verb = { fetch: "download", load: "load", unload: "unload" }[step];
  if (state === "running") return `${verb[0].toUpperCase()}${verb.slice(1)}ing ${name}`;
  if (state === "done") return step === "unload" ? `Unloaded ${name}` : `${name} is ready`;
  if (state === "canceled") return `Stopped ${verb}ing ${name}`;
  return source && step === "load" ? `Downloaded ${name}, but could not load it` : `Could not ${verb} ${name}`;
}

/// How far an action is, as a fraction (null if unknown) and in words.
function extent({ step, bytes, totalBytes, layers, loadedLayers }) {
  if (step === "load" && layers) return [loadedLayers / layers, `${loadedLayers} of ${many(layers, "layer")}`];
  if (step !== "fetch" || !totalBytes) return [null, ""];
  return bytes < totalBytes ? [bytes / totalBytes, `${size(bytes)} of ${size(totalBytes)}`] : [null, "Importing…"];
}

function drawAction() {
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
  write("action-message", error || (isRunning ? warnings.join("\n") : ""));
  if (share === null) $("action-progress").removeAttribute("value"); else $("action-progress").value = share;
  $("action-progress").hidden = $("action-cancel").hidden = !isRunning;
  $("action-dismiss").hidden = isRunning;
  const canChat = models?.some(({ id }) => id === model) && listed().some(({ name }) => name === model);
  $("action-use").hidden = state !== "done" || step === "unload" || !canChat;
  if (hadFocus && !isRunning) card.focus();
  if (announced !== title(shown)) tell(announced = title(shown));
}

// The lists

function command(text, name) {
  return make("div", "command", make("code", "", text), copyButton(() => text, `Copy the command for ${name}`));
}

/// A button that starts an action. `key` identifies it in a `data-` attribute named after the step.
function actionButton(label, name, step, key, fields) {
  const node = button(label, () => start(step, fields), "pill");
  node.setAttribute("aria-label", `${label} ${name}`);
  node.dataset[step] = key;
  return node;
}

const row = (words, ...controls) => make("div", "fit", make("div", "words", ...words), ...controls);

function suggestion({ name, byteCount, about, command: text, repository, source }) {
  const words = [make("b", "", name), make("span", "hush", [about, size(byteCount).replace(" ", "\u00a0")].filter(Boolean).join(", "))];
  return row(words, token ? actionButton("Download", name, "fetch", repository, { source }) : command(text, name));
}

/// Quotes a word for a POSIX shell, unless it needs no quotes.
const quoted = word => /^\w[\w.:@+-]*$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

function storedModel({ name, state }) {
  const words = [make("b", "", name), make("span", "hush", state)];
  if (mesh.isAlone) return row(words);
  if (!token) return row(words, command(`bored model ${state === "Loaded" ? "unload" : "load"} ${quoted(name)}`, name));
  return row(words, actionButton("Load", name, "load", name, { model: name }),
    actionButton("Unload", name, "unload", name, { model: name }));
}

/// The stored models and those on the mesh, each with how much of it the nodes hold.
function listed() {
  const states = new Map((mesh.storedModels || []).map(name => [name, "Stored"]));
  for (const { name, holders } of mesh.isAlone ? [] : mesh.models || []) {
    states.set(name, !holders.includes(0) ? "Loaded" : holders.some(Boolean) ? "Partly loaded" : "Not loaded");
  }
  return [...states].map(([name, state]) => ({ name, state })).sort((one, other) => one.name.localeCompare(other.name));
}

function drawLists(stored) {
  const { suggestions = [], suggestedFor: { computerCount = 1, isLocal = true, memoryMebibytes = 0 } = {} } = mesh;
  const focused = $("models").contains(document.activeElement) && document.activeElement.ariaLabel;
  $("models").dataset.owner = !!token;
  $("stored").replaceChildren(...stored.map(storedModel));
  $("stored").hidden = $("stored-title").hidden = !stored.length;
  $("fits").textContent = isLocal ? "Fits this computer"
    : computerCount === 1 ? "Fits your other computer" : `Fits your ${computerCount} computers`;
  $("suggestions").replaceChildren(...suggestions.map(suggestion),
    ...(memoryMebibytes ? [make("p", "hush", `Up to ${size(memoryMebibytes * 1048576)} of memory is available for models.`)] : []));
  $("fetch-form").hidden = !token;
  $("owner-hint").hidden = !!token;
  $("owner-service").hidden = !mesh.isInstalled;
  if (focused) $("models").querySelector(`[aria-label="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
}

function draw() {
  $("models").hidden = !mesh.suggestions;
  // Rebuild the lists only on a change, so that buttons don't vanish under the pointer.
  const stored = listed(), state = JSON.stringify([!!token, stored, mesh.suggestions, mesh.suggestedFor, mesh.isAlone]);
  if (state !== drawn) drawLists(stored);
  drawn = state;
  for (const node of $("models").querySelectorAll(".pill")) node.disabled = action?.state === "running";
  drawAction();
  earnings.follow(token);
  jobs.follow(token);
}
