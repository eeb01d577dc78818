// The mesh's status: the available models, and a map of which nodes hold which layers.

import { call } from "./gateway.js";
import { absentees, nameOf, note } from "./circle.js";
import { $, make, many } from "./nodes.js";

/// The response to `GET /mesh`.
export let mesh = {};
/// The list from `GET /v1/models`, or null before the first response.
export let models = null;
let isConnected = true;
/// The last response bodies, for detecting changes.
let mapped = "", listed = "";
const waiting = new Set();
let changed = () => {};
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

/// Polls every few seconds, and more often while a request waits. `heard` is called after each
/// poll, with the error if there was one.
export function watch(heard) {
  changed = heard;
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
    if (list !== listed) models = JSON.parse(list).data;
    // Redraw only on a change, to preserve scroll position and focus.
    if (map !== mapped) { mesh = JSON.parse(map); note(mesh); draw(); }
    [listed, mapped, isConnected] = [list, map, true];
    if (isNew) for (const end of [...waiting]) end();
  } catch (error) {
    problem = error;
    isConnected = false;
  }
  changed(problem);
  if (!document.hidden || waiting.size) timer = setTimeout(refresh, waiting.size || problem ? 1500 : 5000);
}

// Status text

/// Explains what a request is waiting for, without referring to the command line.
export function obstacle(name, error) {
  if (!isConnected || error?.status === 0) return "Waiting for the server. Will resume automatically.";
  if (isHere(name)) return `Loading ${name} on this computer…`;
  const model = (mesh.models || []).find(each => each.name === name);
  const missing = model ? model.holders.flatMap((count, layer) => count === 0 ? [layer] : []) : [];
  const absent = absentees(name, model && missing);
  if (absent) {
    const part = missing.length < model?.holders.length ? `${layers(missing).toLowerCase()} of ` : "";
    return `${absent} Waiting for a computer with ${part}${name}.`;
  }
  if (model && missing.length === model.holders.length) {
    const isInUse = (mesh.nodes || []).some(node => holdings(node, model).length);
    return isInUse ? `Waiting: the computers that have ${name} are in use by their owners.`
      : `Waiting for a computer to load ${name}.`;
  }
  if (missing.length) return `Waiting for a computer with ${layers(missing).toLowerCase()} of ${name}.`;
  if (!models?.length) return "Waiting for a computer to load a model.";
  if (error?.status === 429) return "The server is busy. Waiting to retry.";
  return error ? `Waiting for the computers that have ${name}.` : `Looking for computers that have ${name}…`;
}

/// Explains why a response that has begun is not growing.
export function stall(name) {
  const model = (mesh.models || []).find(each => each.name === name);
  return (model ? model.holders.includes(0) : absentees(name)) && !isHere(name) ? obstacle(name) : "Waiting for the next token…";
}

/// Whether this computer can run the model when no other can.
const isHere = name => mesh.isAlone || (mesh.ownModels || []).includes(name);

/// The header's status: whether the named model is available, and the number of computers.
export function summary(problem, name) {
  if (problem) return [false, problem.status === 401 ? "API key required" : "No connection"];
  if (mesh.isCustomer) return [models.some(({ id }) => id === name), "Connected"];
  const isLonely = mesh.isAlone || !mesh.idleCount && mesh.ownModels?.length;
  return [models.some(({ id }) => id === name), isLonely ? "This computer" : many(mesh.idleCount || 0, "computer")];
}

const holdings = (node, model) => (node.holdings || []).filter(holding => holding.model === model.digest);

function layers(numbers) {
  const parts = [];
  for (const layer of numbers) {
    const last = parts[parts.length - 1];
    if (last && last[1] === layer - 1) last[1] = layer; else parts.push([layer, layer]);
  }
  const names = parts.map(([from, to]) => from === to ? `${from}` : `${from}–${to}`).join(", ");
  return `${numbers.length === 1 ? "Layer" : "Layers"} ${names}`;
}

function verdict({ name, holders }) {
  const with_ = wanted => holders.flatMap((count, layer) => count === wanted ? [layer] : []);
  const missing = with_(0), thin = with_(1), are = list => list.length === 1 ? "is" : "are";
  if (missing.length && isHere(name)) {
    return ["here", missing.length === holders.length ? "Answered by this computer."
      : "Available. This computer runs the missing layers."];
  }
  if (missing.length === holders.length) return ["none", "Unavailable: no computer has it loaded."];
  if (missing.length) return ["none", `Unavailable: ${layers(missing).toLowerCase()} ${are(missing)} missing.`];
  if (thin.length === holders.length) return ["thin", "Available. Each layer is on only one computer."];
  if (thin.length) return ["thin", `Available. ${layers(thin)} ${are(thin)} on only one computer.`];
  return ["", "Available, even if any one computer leaves."];
}

// The map

/// `isLocal` says that this computer runs the layers that no node holds.
function strip(counts, isLocal) {
  const node = make("div", counts.length > 48 ? "strip many" : "strip", ...counts.map((count, layer) => {
    const cell = make("i", [isLocal ? "here" : "none", "thin", ""][Math.min(2, count)]);
    cell.title = `Layer ${layer}: ${isLocal && !count ? "this computer" : many(count, "computer")}`;
    return cell;
  }));
  node.setAttribute("role", "img");
  return node;
}

/// The models whose holder list is expanded.
const opened = new Set();

function modelCard(model) {
  const [state, sentence] = verdict(model), count = model.holders.length, map = strip(model.holders, state === "here");
  const missing = model.holders.flatMap((holders, layer) => holders ? [] : [layer]);
  const absent = absentees(model.name, missing);
  map.setAttribute("aria-label", `${many(count, "layer")}. ${sentence}`);
  const card = make("div", "card", make("h3", "", model.name), make("p", `verdict ${state}`, sentence),
    absent ? make("p", "absent hush", absent) : null, map,
    make("div", "scale", make("span", "", "layer 0"), make("span", "", `layer ${count - 1}`)));
  const parts = (mesh.nodes || []).flatMap(node =>
    holdings(node, model).map(({ layers: [from, to] }) => ({ node, from, to })));
  if (!parts.length) return card;
  const details = make("details", "", make("summary", "", many(parts.length, "computer")));
  details.open = opened.has(model.digest);
  details.ontoggle = () => opened[details.open ? "add" : "delete"](model.digest);
  for (const { node, from, to } of parts.sort((one, other) => one.from - other.from)) {
    const bar = make("i"), isAway = node.presence !== "idle";
    bar.style.left = `${100 * from / count}%`;
    bar.style.width = `${100 * (to - from) / count}%`;
    const row = make("div", isAway ? "holder away" : "holder",
      make("span", "", nameOf(node)), make("div", "track", bar));
    row.title = `Layers ${from}–${to - 1}${isAway ? `, unavailable (${node.presence})` : ""}`;
    row.append(make("span", "unseen", row.title));
    details.append(row);
  }
  card.append(details);
  return card;
}

function legend(known) {
  const entry = (count, text, isLocal) => {
    const sample = strip([count], isLocal);
    sample.setAttribute("aria-hidden", "true");
    return make("span", "", sample, text);
  };
  const states = known.map(model => verdict(model)[0]);
  return make("div", "legend", entry(2, "2+ copies"), entry(1, "1 copy"),
    states.includes("here") ? entry(0, "this computer", true) : null, states.includes("none") ? entry(0, "missing") : null);
}

function cost() {
  const energy = mesh.energy, price = energy?.pricePerMillionTokens;
  if (!energy?.tokensPerJoule) return null;
  return make("section", "", make("h2", "", "Energy cost"), make("div", "card",
    make("p", "", `${many(+energy.tokensPerJoule.toPrecision(3), "token")} per joule`),
    price ? make("p", "hush", `A million tokens cost ${price.toPrecision(3)} at your electricity price.`) : null));
}

function draw() {
  if (mesh.isCustomer) {
    $("map").replaceChildren(make("p", "hush", "Only the server's operator can see its computers."));
    return $("cost").replaceChildren();
  }
  const known = mesh.models || [], away = (mesh.nodeCount || 0) - (mesh.idleCount || 0);
  const count = `${many(mesh.idleCount || 0, "computer")} available${away > 0 ? `, ${away} unavailable` : ""}`;
  const isSingle = !mesh.idleCount && away <= 1 && mesh.ownModels?.length;
  const section = make("section", "", make("h2", "", mesh.isAlone ? "Models" : isSingle ? "This computer" : count));
  for (const model of known) section.append(modelCard(model));
  if (known.length) section.append(legend(known));
  else if (isSingle && away) section.append(make("div", "card", make("p", "verdict here", "Answered by this computer.")));
  else {
    section.append(make("div", "card",
      make("p", "", mesh.isAlone ? "This computer runs without a mesh." : "No computer has loaded a model yet."),
      mesh.isAlone ? null : make("p", "hush", "Add a computer with ", make("code", "", "bored node"), ".")));
  }
  $("map").replaceChildren(section);
  $("cost").replaceChildren(cost() || "");
}
