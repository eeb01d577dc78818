// The map of which nodes hold which layers of each chat model.

import { absentees, nameOf } from "./circle.js";
import { cannotChat, fleet, fleetModel, holdings, idOf, isHere, labelOf, layerRange, layers, mesh } from "./mesh.js";
import { $, isolated, keyed, make, many, patch } from "./nodes.js";

/// What a layer's cell means, by its class.
const meanings = { held: "loaded", resting: "not loaded", here: "this computer", none: "missing" };

/// The class for a model's layers that no node holds, and a sentence about the model. Only the
/// fleet's models have a `state`.
function verdict({ name, holders, state, reason }) {
  const missing = holders.flatMap((count, layer) => count ? [] : [layer]), isEmpty = missing.length === holders.length;
  if (state === "unavailable") return ["none", reason ? `Unavailable: ${reason}.` : "Unavailable."];
  if (state === "loading") return ["resting", "Loading…"];
  if (state === "not loaded") return ["resting", "Not loaded. A message loads it."];
  if (isHere(name) && isEmpty) return ["here", "Answered by this computer."];
  if (isHere(name) && missing.length) return ["here", "Loaded. This computer runs the other layers."];
  if (state || !missing.length) {
    const copyCount = isEmpty ? 0 : Math.min(...holders);
    return ["held", `${state === "pinned" ? "Pinned" : "Loaded"}${copyCount > 1 ? `, in ${copyCount} copies` : ""}.`];
  }
  const cause = isEmpty ? "no computer has it loaded" : `no computer has ${layers(missing).toLowerCase()}`;
  return ["none", `Unavailable: ${cause}. ${absentees(name, missing)}`.trim()];
}

function strip(holders, gap) {
  const node = make("div", holders.length > 48 ? "strip many" : "strip", ...holders.map((count, layer) => {
    const cell = make("i", count ? "held" : gap);
    cell.title = `Layer ${layer}: ${count ? many(count, "computer") : meanings[gap]}`;
    return cell;
  }));
  node.setAttribute("role", "img");
  node.ariaLabel = many(holders.length, "layer");
  return node;
}

function holder({ node, from, to }, layerCount) {
  const bar = make("i"), isAway = node.presence !== "idle";
  bar.style.left = `${100 * from / layerCount}%`;
  bar.style.width = `${100 * (to - from) / layerCount}%`;
  return make("div", isAway ? "holder away" : "holder", make("span", "", isolated(nameOf(node))),
    make("span", "", `${layerRange([from, to])}${isAway ? ` (${node.presence})` : ""}`), make("div", "track", bar));
}

function modelCard(model, isChosen) {
  const [gap, sentence] = verdict(model), count = model.holders.length;
  const card = keyed(model.digest, make("div", "card", make("h3", "", labelOf(model)), make("p", `verdict ${gap}`, sentence)));
  if (!count) return card;
  card.append(strip(model.holders, gap), make("div", "scale", make("span", "", "layer 0"), make("span", "", `layer ${count - 1}`)));
  const parts = (mesh.nodes || []).flatMap(node =>
    holdings(node, model).map(({ layers: [from, to] }) => ({ node, from, to })));
  if (!parts.length) return card;
  const details = keyed(isChosen, make("details", "", make("summary", "", many(parts.length, "computer")),
    ...parts.sort((one, other) => one.from - other.from).map(part => holder(part, count))));
  details.open = isChosen;
  card.append(details);
  return card;
}

function legend(cards) {
  const used = Object.entries(meanings).filter(([name]) => cards.some(card => card.querySelector(`i.${name}`)));
  return make("div", "legend", ...used.map(([name, text]) => make("span", "", make("div", "strip", make("i", name)), text)));
}

function cost() {
  const energy = mesh.energy, price = energy?.pricePerMillionTokens;
  if (!energy?.tokensPerJoule) return null;
  return make("section", "", make("h2", "", "Energy cost"), make("div", "card",
    make("p", "", `${many(+energy.tokensPerJoule.toPrecision(3), "token")} per joule`),
    price ? make("p", "hush", `A million tokens cost ${price.toPrecision(3)} at your electricity price.`) : null));
}

/// The chat models of the mesh and of the fleet, each with what both know about it.
function chatModels() {
  const known = new Map((mesh.models || []).map(model => [model.digest, model]));
  for (const model of fleet.models) known.set(model.digest, { holders: [], ...known.get(model.digest), ...model });
  return [...known.values()].filter(({ name, kind }) => kind ? kind === "chat" : !cannotChat(name));
}

/// `chosen` is the open chat's model, which comes first.
export function draw(chosen) {
  patch($("cost"), cost());
  if (mesh.isCustomer) return patch($("map"), make("p", "hush", "Only the server's operator can see its computers."));
  const own = fleetModel(chosen), isChosen = model => own ? model.digest === own.digest : idOf(model) === chosen;
  const cards = chatModels().sort((one, other) => isChosen(other) - isChosen(one)).map(model => modelCard(model, isChosen(model)));
  patch($("map"), ...cards, cards.length ? legend(cards) : make("p", "card", "There are no chat models yet."));
}
