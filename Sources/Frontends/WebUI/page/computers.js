// The Computers page: a row for each of the fleet's computers.

import { fleet, layerRange, mesh, refresh } from "./mesh.js";
import { $, askToConfirm, gauge, iconButton, isolated, keyed, listOf, make, many, patch, pill, remark, size, stateLabel, toast } from "./nodes.js";
import * as owner from "./owner.js";

const patienceMilliseconds = 10000;
/// The pauses and resumptions that have yet to take effect, by computer ID: `wasPaused` and `time`.
const asked = new Map();

async function toggle(id, wasPaused) {
  asked.set(id, { wasPaused, time: performance.now() });
  draw();
  try { await owner.post(wasPaused ? "resume" : "pause", { computer: id }); } catch (error) {
    asked.delete(id);
    toast(error.message);
  }
  refresh();
}

function pauseButton({ id, name, state, canPause }) {
  if (!owner.token || !canPause || state === "offline") return null;
  const isPaused = state === "paused", request = asked.get(id);
  if (request?.wasPaused !== isPaused || performance.now() - request.time > patienceMilliseconds) asked.delete(id);
  // A button that is really disabled would lose the focus.
  if (asked.has(id)) return Object.assign(pill(isPaused ? "Resuming" : "Pausing", name, null), { ariaDisabled: true });
  return pill(isPaused ? "Resume" : "Pause", name, () => toggle(id, isPaused));
}

function revokeButton(id, verb, name, consequence) {
  const revoke = () => owner.post("revoke", { id }).then(refresh, error => toast(error.message));
  return owner.token ? iconButton("delete", `${verb} ${name}`, () => askToConfirm(`${verb} ${isolated(name)}?`, consequence, verb, revoke)) : null;
}

function removeButton({ id, name, canRevoke, onlyModels = [] }) {
  const loss = onlyModels.length ? ` It has the only copy of ${listOf(onlyModels)}, which your fleet will lose.` : "";
  return canRevoke ? revokeButton(id, "Remove", name, "Each of your computers refuses it, and the codes that it made or joined with, "
    + `as soon as it hears of this. One that is off hears later. It needs a new code to come back.${loss}`) : null;
}

const dateOf = (unixSeconds, options) => new Date(unixSeconds * 1000).toLocaleString("en", { dateStyle: "medium", ...options });

/// A row for a member that runs no node, or for an open invite code.
function plainRow({ id, name }, text, control) {
  return keyed(id, make("tr", "", make("th", "", isolated(name)), Object.assign(make("td", "wide hush", text), { colSpan: 5 }),
    make("td", "pause", make("div", "", control))));
}

const clientRow = client => plainRow(client, `Runs no node${client.lastSeen ? `, seen ${ago(client.lastSeen)}` : ""}`, removeButton(client));

function codeRow(code) {
  const isLasting = code.expires - Date.now() / 1000 > 50 * 365 * 86400;
  return plainRow(code, `Invite code, ${isLasting ? "does not expire" : `open until ${dateOf(code.expires, { timeStyle: "short" })}`}`,
    revokeButton(code.id, "Withdraw", code.name, "Each of your computers refuses it as soon as it hears of this. The computers that have joined stay."));
}

function ago(unixSeconds) {
  const seconds = Date.now() / 1000 - unixSeconds;
  const [length, unit] = [[86400, "day"], [3600, "hour"], [60, "minute"]].find(([length]) => seconds >= length) || [];
  return unit ? `${many(Math.floor(seconds / length), unit)} ago` : "just now";
}

function loaded({ name, layers, layerCount }) {
  return make("p", "", isolated(name), " ", make("span", "hush", layers[1] - layers[0] === layerCount ? "all layers" : layerRange(layers)));
}

/// The layers that a computer is copying from others, and its download from Hugging Face.
function transfers({ isLocal, downloads }) {
  const transfer = (label, { bytes = 0, totalBytes }) => make("div", "transfer", label, gauge(label, bytes, totalBytes));
  const { action } = owner, isFetching = isLocal && action?.state === "running" && action.step === "fetch";
  return [...downloads.map(copy => transfer(`Copying ${isolated(copy.model)}`, copy)),
    isFetching && transfer(`Downloading ${isolated(action.model || action.source)}`, action)];
}

/// A cell that shows its column's `label` when the rows are laid out as cards.
function cell(label, ...content) {
  const node = make("td", "", ...content.filter(Boolean));
  node.dataset.label = label;
  return node;
}

/// A computer's row, and below it any problem that it has.
function rows(computer) {
  const { id, name, isLocal, state, reason, lastSeen, joined, version, problem } = computer;
  const { memoryBytes, memoryUsedBytes, diskFreeBytes, storeBytes, tokensPerSecond: speed } = computer;
  const areVersionsMixed = fleet.computers.some(other => other.version && other.version !== version);
  const row = make("tr", "",
    make("th", "", isolated(name), remark(isLocal && "hosts this page"), remark(areVersionsMixed && version && `version ${version}`),
      remark(joined && `joined ${dateOf(joined)}`)),
    make("td", "", stateLabel(state), remark(lastSeen ? `seen ${ago(lastSeen)}` : reason)),
    cell("Memory", state !== "offline" && memoryBytes && gauge("Memory in use", memoryUsedBytes, memoryBytes)),
    cell("Disk", diskFreeBytes != null && `${diskFreeBytes && size(diskFreeBytes)} free`, remark(storeBytes && `${size(storeBytes)} used`)),
    cell("Models", ...computer.models.map(loaded), ...transfers(computer)),
    cell("Speed", speed && `${+speed.toPrecision(speed < 100 ? 2 : 3)} tokens/s`),
    make("td", "pause", make("div", "", pauseButton(computer), removeButton(computer))));
  if (version) row.cells[0].title = `Version ${version}`;
  const notice = Object.assign(make("td", "wide", make("p", "notice", problem)), { colSpan: row.cells.length });
  return [keyed(id, row), problem ? make("tr", "problem", notice) : null];
}

function overview() {
  if (mesh.isAlone) return "This server runs with --alone, so it uses no other computers.";
  if (!fleet.computers.length) return "No node is running on this computer. “bored status” says why.";
  if (fleet.isClosed) return "This computer is private: it talks to no other computer until you add one or join a fleet.";
  if (fleet.isRevoked) return "This computer is on its own.";
  if (!fleet.isPrivate) return "Add a computer to start a fleet. Together they can run larger models.";
  const online = fleet.computers.filter(({ state }) => state !== "offline");
  const memory = size(online.reduce((sum, { memoryBytes }) => sum + memoryBytes, 0));
  const rest = fleet.omittedCount ? ` Not listed: ${fleet.omittedCount.toLocaleString("en")} more.` : "";
  return `${online.length} of ${many(fleet.computers.length, "computer")} online, with ${memory} of memory for models.${rest}`;
}

/// What the owner has to know about the fleet's membership, if anything.
function standing() {
  if (fleet.isRevoked) {
    return make("p", "notice", "This computer was removed from its fleet. To come back, get a new code on one of the fleet's computers.");
  }
  if (!fleet.pending) return null;
  const { removals, computers } = fleet.pending, [has, admits, it] = computers.length === 1 ? ["has", "admits", "it is"] : ["have", "admit", "they are"];
  return make("p", "warning", `${listOf(computers)} ${has} yet to confirm the removal of ${listOf(removals)}, and still ${admits} `
    + `${removals.length === 1 ? "it" : "them"}. This ends once ${it} on and in reach of your other computers.`);
}

export function draw() {
  // The order ignores the state, so that rows don't move under the pointer.
  const sorted = fleet.computers.toSorted((one, other) =>
    other.isLocal - one.isLocal || one.name.localeCompare(other.name) || one.id.localeCompare(other.id));
  patch($("overview"), overview());
  patch($("standing"), standing());
  patch($("members"), ...sorted.flatMap(rows), ...(fleet.clients || []).map(clientRow), ...(fleet.codes || []).map(codeRow));
  $("members").parentNode.hidden = !sorted.length;
  $("add-computer").hidden = !!(mesh.isAlone || fleet.isRevoked);
}
