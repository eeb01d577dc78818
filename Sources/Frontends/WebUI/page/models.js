// The Models page: the fleet's models with the actions that apply to each, and models to download.

import { fleet, idOf, labelOf, mesh } from "./mesh.js";
import { $, askToConfirm, command, iconButton, isolated, keyed, listOf, make, patch, pill, remark, size, stateLabel } from "./nodes.js";
import * as owner from "./owner.js";
import * as search from "./search.js";

let choose = () => {};

/// `chosen(name)` selects a model for the open chat.
export function begin(chosen) {
  choose = chosen;
  search.begin(source => start("fetch", { source }));
  $("fetch-form").onsubmit = event => {
    event.preventDefault();
    const name = $("fetch-name").value.trim();
    start("fetch", { source: $("fetch-source").value.trim(), ...(name && { name }) });
  };
  $("delete-cancel").onclick = () => $("delete").close();
}

function start(step, fields) {
  owner.start(step, fields);
  $("action").focus();
}

function confirmDeletion(model) {
  askToConfirm(`Delete ${labelOf(model)} everywhere?`, `This removes it from ${listOf(model.computers) || "this computer"}, and can't be undone.`,
    "Delete", () => start("delete", { model: model.digest }));
}

const isBusy = () => owner.action?.state === "running";

/// Marks a button as one that starts an action, which it can't while another runs.
const starter = (step, node) => keyed(step, Object.assign(node, { disabled: isBusy() }));

function controls(model) {
  const { name, digest, kind, state, isPinned } = model, label = labelOf(model);
  const canChat = kind === "chat" && state !== "unavailable", canPlace = owner.token && fleet.computers.length;
  const isPartlyLoaded = fleet.computers.some(({ models }) => models.some(each => each.name === name));
  const holdsMemory = isPinned || state === "loaded" || state === "loading" || isPartlyLoaded;
  const placing = (text, step) => starter(step, pill(text, label, () => start(step, { model: digest })));
  return [
    canChat && keyed("use", pill("Use in chat", label, () => choose(idOf(model)))),
    canPlace && canChat && !isPinned && placing("Pin", "load"),
    canPlace && holdsMemory && placing("Unload", "unload"),
  ].filter(Boolean);
}

const kinds = { chat: "Chat", embedding: "Embeddings", reranker: "Reranker" };

function row(model) {
  const { digest, bytes, kind, acceptsImages, state, isPinned, reason, isBuiltIn, computers, wholeOn = [] } = model;
  const where = wholeOn.length ? `on ${listOf(wholeOn)}` : `parts on ${listOf(computers)}`;
  const place = isBuiltIn ? "built-in demo" : computers.length && where;
  const remove = iconButton("delete", `Delete everywhere: ${labelOf(model)}`, () => confirmDeletion(model));
  return keyed(digest, make("tr", "",
    make("th", "", labelOf(model), remark([kinds[kind] + (acceptsImages ? " and images" : ""), place].filter(Boolean).join(" · "))),
    make("td", "size", size(bytes)),
    make("td", "", stateLabel(state), remark([isPinned && state !== "pinned" && "pinned", reason].filter(Boolean).join("; "))),
    make("td", "wide", make("div", "controls", ...controls(model))),
    make("td", "corner", owner.token && !isBuiltIn ? starter("delete", remove) : null)));
}

function suggestion({ name, byteCount, about, command: text, source }) {
  const words = make("div", "words", make("b", "", name), remark([size(byteCount), about].filter(Boolean).join(" · ")));
  return keyed(name, make("div", "fit", words,
    owner.token ? starter("fetch", pill("Download", name, () => start("fetch", { source }))) : command(text)));
}

/// A model whose only copy went with a removed computer.
function lost({ name, source, command: text }) {
  const words = make("div", "words", make("b", "", isolated(name)), remark(source ? `from ${source}` : "To get it again, import its file."));
  const control = owner.token ? source && starter("fetch", pill("Download again", name, () => start("fetch", { source, name }))) : text && command(text);
  return keyed(name, make("div", "fit", words, control || null));
}

export function draw() {
  const { suggestions = [], suggestedFor: { computerCount = 1, isLocal = true, memoryMebibytes = 0 } = {} } = mesh;
  // The order ignores the state, so that rows don't move under the pointer.
  const sorted = fleet.models.toSorted((one, other) =>
    one.isBuiltIn - other.isBuiltIn || labelOf(one).localeCompare(labelOf(other)));
  patch($("stored"), ...sorted.map(row));
  $("lost").hidden = !fleet.lostModels?.length;
  patch($("lost"), make("h3", "", "Lost with a removed computer"), ...(fleet.lostModels || []).map(lost));
  patch($("fits"), isLocal ? "Fits this computer"
    : computerCount === 1 ? "Fits your other computer" : `Fits your ${computerCount} computers`);
  patch($("suggestions"), ...suggestions.map(suggestion),
    remark(memoryMebibytes && `Up to ${size(memoryMebibytes * 1048576)} of memory is available for models.`));
  $("models").dataset.owner = !!owner.token;
  $("fetch-form").hidden = !owner.token;
  $("fetch").disabled = isBusy();
  search.draw();
}
