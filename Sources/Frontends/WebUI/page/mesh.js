// The mesh's status: the available models, the fleet, and what a request is waiting for.

import { call } from "./gateway.js";
import { absentees, note } from "./circle.js";
import { isolated, many } from "./nodes.js";

/// The response to `GET /mesh`.
export let mesh = {};
/// The user's computers and their models. Customers see none.
export let fleet = { computers: [], models: [] };
/// The models from `GET /v1/models` that can chat, or null before the first response.
export let models = null;
/// The rest of that list: embedding models and rerankers.
let encoders = [];
let isConnected = true;
/// The last response bodies, for detecting changes.
let mapped = "", listed = "";
const waiting = new Set();
let changed = () => {}, isUrgent = () => false;
let timer;

/// Resolves when the mesh or its models change, or after a timeout.
export function nextChange(milliseconds, signal) {
  return new Promise(resolve => {
    const end = () => { clearTimeout(limit); waiting.delete(end); resolve(); };
    const limit = setTimeout(end, milliseconds);
    waiting.add(end);
    signal.addEventListener("abort", end, { once: true });
    refresh();
  });
}

/// Resolves when a model is available.
export async function ready(signal) {
  while (!models?.length && !signal.aborted) await nextChange(4000, signal);
}

/// Polls every few seconds, and more often while a request waits or `hurries()` is true. `heard` is
/// called after each poll, with the error if there was one.
export function watch(heard, hurries) {
  [changed, isUrgent] = [heard, hurries];
  document.addEventListener("visibilitychange", () => { if (!document.hidden) refresh(); });
  window.addEventListener("online", refresh);
  return refresh();
}

let look = null;
export const refresh = () => look ||= lookNow().finally(() => { look = null; });

async function lookNow() {
  clearTimeout(timer);
  let problem = null;
  try {
    const [list, map] = await Promise.all(["v1/models", "mesh"].map(async path => (await call(path)).text()));
    const isNew = list !== listed || map !== mapped || !isConnected;
    if (list !== listed) {
      const { data } = JSON.parse(list);
      [models, encoders] = [data.filter(model => !isEncoder(model)), data.filter(isEncoder)];
    }
    if (map !== mapped) {
      note(mesh = JSON.parse(map));
      fleet = mesh.fleet || { computers: [], models: [] };
    }
    [listed, mapped, isConnected] = [list, map, true];
    if (isNew) for (const end of [...waiting]) end();
  } catch (error) {
    problem = error;
    isConnected = false;
  }
  changed(problem);
  if (!document.hidden || waiting.size) timer = setTimeout(refresh, waiting.size || problem || isUrgent() ? 1500 : 5000);
}

// Models

const isEncoder = ({ kind }) => kind === "embedding" || kind === "reranker";

export const isReady = name => !!models?.some(({ id }) => id === name);

/// What requests call a model: its name, or its digest if another model has taken the name.
export const idOf = ({ name, digest }) => isReady(digest) ? digest : name;

/// The fleet's entry for the model that a request for `id` gets, if it has one.
export function fleetModel(id) {
  const found = fleet.models.filter(model => model.digest === id || idOf(model) === id);
  return found.find(({ state }) => state !== "unavailable") || found[0];
}

/// Whether a model is known to be an embedding model or a reranker.
export const cannotChat = name => isEncoder(encoders.find(({ id }) => id === name) || fleetModel(name) || {});

/// A model's name for display, with the start of its digest if the fleet has another of that name.
export function labelOf({ name, digest }) {
  const isShared = fleet.models.some(other => other.name === name && other.digest !== digest);
  return isShared ? `${isolated(name)} (${digest.slice(0, 8)})` : isolated(name);
}

const isBuiltIn = id => fleetModel(id)?.isBuiltIn ?? id === "boredling";

/// The model for a user who has not chosen one. A real model that is unavailable comes before the
/// built-in one, so that the user learns what is wrong.
export function bestModel() {
  const rank = id => isBuiltIn(id) ? 5 : !isReady(id) ? 4 : id === mesh.defaultModel ? 0
    : { pinned: 1, loaded: 2 }[fleetModel(id)?.state] || 3;
  const own = fleet.models.filter(({ kind }) => kind === "chat").map(idOf);
  return [...(models || []).map(({ id }) => id), ...own].sort((one, other) => rank(one) - rank(other))[0];
}

// Status text

/// What an empty chat says about the model that will respond.
export function greeting(name) {
  if (!models) return "Looking for models…";
  if (!name) return "No model is ready yet. You can still send a message: it runs as soon as a model is available.";
  const own = fleetModel(name), label = own ? labelOf(own) : isolated(name);
  if (!isReady(name)) return `${label} is unavailable${own?.reason ? `: ${own.reason}` : ""}. A message waits until it is back.`;
  if (isBuiltIn(name)) return `${label} is a tiny demo model that gets facts wrong.${own ? " Find a real one under “Models”." : ""}`;
  return `You are chatting with ${label}.`;
}

/// Explains what a request is waiting for, without referring to the command line.
export function obstacle(name, error) {
  if (!isConnected || error?.status === 0) return "Waiting for the server. Will resume automatically.";
  const own = fleetModel(name), label = own ? labelOf(own) : isolated(name);
  if (own?.reason) return `Waiting for ${label}, which is unavailable: ${own.reason}.`;
  if (isLoading(own) && error?.status !== 429) return `Loading ${label}…`;
  if (isHere(name)) return `Loading ${label} on this computer…`;
  // The fleet's computers serve their own members even when they don't count as holders.
  const model = !own && (mesh.models || []).find(each => each.name === name);
  const missing = model ? model.holders.flatMap((count, layer) => count === 0 ? [layer] : []) : [];
  const absent = !own && absentees(name, model && missing);
  if (absent) {
    const part = missing.length < model?.holders.length ? `${layers(missing).toLowerCase()} of ` : "";
    return `${absent} Waiting for a computer with ${part}${label}.`;
  }
  if (model && missing.length === model.holders.length) {
    const isInUse = (mesh.nodes || []).some(node => holdings(node, model).length);
    return isInUse ? `Waiting: the computers that have ${label} are in use by their owners.`
      : `Waiting for a computer to load ${label}.`;
  }
  if (missing.length) return `Waiting for a computer with ${layers(missing).toLowerCase()} of ${label}.`;
  if (!models?.length) return "Waiting for a computer to load a model.";
  if (error?.status === 429) return "The server is busy. Waiting to retry.";
  return error ? `Waiting for the computers that have ${label}.` : `Looking for computers that have ${label}…`;
}

/// Explains why a response that has begun is not growing.
export function stall(name) {
  const own = fleetModel(name);
  const model = (mesh.models || []).find(each => each.name === name);
  const isBlocked = own ? own.reason || isLoading(own) : (model ? model.holders.includes(0) : absentees(name)) && !isHere(name);
  return isBlocked ? obstacle(name) : "Waiting for the next token…";
}

/// Whether this computer can run the model when no other can.
export const isHere = name => mesh.isAlone || (mesh.ownModels || []).includes(name);

/// Whether a request for one of the fleet's models has to wait for it to load.
export const isLoading = model => model?.state === "loading" || model?.state === "not loaded";

/// The header's status for a chat with the named model: a class for its color, and its text.
export function summary(problem, name) {
  if (problem) return ["bad", problem.status === 401 ? "API key required" : "No connection"];
  if (name && !isReady(name)) return ["bad", "Model unavailable"];
  const color = name ? "good" : "";
  if (mesh.isCustomer) return [color, "Connected"];
  const online = fleet.computers.filter(({ state }) => state !== "offline");
  const count = fleet.isPrivate && online.length ? online.length + fleet.omittedCount : mesh.idleCount || 0;
  return [color, mesh.isAlone || !count && mesh.ownModels?.length ? "This computer" : many(count, "computer")];
}

export const holdings = (node, model) => (node.holdings || []).filter(holding => holding.model === model.digest);

export const layerRange = ([from, to]) => to - from === 1 ? `layer ${from}` : `layers ${from}–${to - 1}`;

export function layers(numbers) {
  const parts = [];
  for (const layer of numbers) {
    const last = parts[parts.length - 1];
    if (last && last[1] === layer - 1) last[1] = layer; else parts.push([layer, layer]);
  }
  const names = parts.map(([from, to]) => from === to ? `${from}` : `${from}–${to}`).join(", ");
  return `${numbers.length === 1 ? "Layer" : "Layers"} ${names}`;
}
