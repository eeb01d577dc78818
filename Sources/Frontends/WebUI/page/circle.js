// Remembers which named computers held which layers, so that the page can say who is missing even
// after a computer has vanished from the mesh's status.

import { isolated } from "./nodes.js";
import { recall, remember } from "./remember.js";

const computerLimit = 64;

/// The named computers by node ID, each with its `name`, `presence` and last known `holdings`.
const known = new Map(JSON.parse(recall("circle", "sessionStorage") || "[]"));

/// A node's name, or the start of its ID for a stranger.
export const nameOf = node => node.name || node.id.slice(0, 8);

/// Takes in a response to `GET /mesh`.
export function note({ nodes = [], models = [] }) {
  for (const computer of known.values()) computer.presence = "leaving";
  for (const { id, name, presence, holdings = [] } of nodes.filter(({ name }) => name)) {
    const held = holdings.map(({ model, layers }) =>
      ({ model: models.find(({ digest }) => digest === model)?.name, layers }));
    // A computer may release its layers when it stops working.
    const before = presence !== "idle" && !held.length && known.get(id)?.holdings;
    known.delete(id);
    known.set(id, { name, presence, holdings: before || held });
  }
  for (const id of [...known.keys()].slice(0, -computerLimit)) known.delete(id);
  remember("circle", JSON.stringify([...known]), "sessionStorage");
}

const reasons = {
  "leaving": "has left", "paused": "is paused", "user active": "is in use", "foreign load": "is busy",
  "battery low": "is low on battery", "not charging": "is not charging", "too warm": "is too warm",
};

/// Says which named computers that held the `missing` layers of a model are away, and why. Without
/// `missing`, any layer counts. Empty if there are none.
export function absentees(name, missing) {
  const isNeeded = ({ model, layers: [from, to] }) =>
    model === name && (!missing || missing.some(layer => from <= layer && layer < to));
  return [...known.values()].filter(({ presence, holdings }) => presence !== "idle" && holdings.some(isNeeded))
    .map(({ name, presence }) => `${isolated(name)} ${reasons[presence] || `is unavailable (${presence})`}.`).join(" ");
}
