// "Add a computer": shows a short code for the new computer, and waits for it to join. Whoever
// can't get one here is shown the commands instead.

import { fleet } from "./mesh.js";
import * as joining from "./joining.js";
import { $, command, isolated, listOf, make, patch, pill } from "./nodes.js";
import * as owner from "./owner.js";

/// The IDs of the members that the fleet had when the steps were opened.
let known = new Set();
/// The request for a code: `isPending`, then `shortCode`, its `name` and its `end` on this browser's clock, or an `error`.
let code = {};
let isServerDown = false, clock;

export function begin() {
  $("add-computer").onclick = open;
  $("invitation-close").onclick = () => {
    $("invitation").hidden = true;
    clearInterval(clock);
    joining.draw();
    $("add-computer").focus();
  };
}

const members = () => fleet.isPrivate ? fleet.computers.filter(({ isLocal }) => !isLocal) : [];
const newcomers = () => members().filter(({ id, state }) => !known.has(id) && state !== "offline").map(({ name }) => name);
const isOperators = () => fleet.isPrivate && !fleet.codes && members().length > 0;
const secondsLeft = () => Math.ceil((code.end - Date.now()) / 1000);

function open() {
  // A code works once, so the last one is shown again only while nobody has used it.
  const isSpent = !(secondsLeft() > 0) || members().some(({ id }) => !known.has(id));
  known = new Set(members().map(({ id }) => id));
  if (isSpent && !code.isPending) code = {};
  if (!code.shortCode && !code.isPending && owner.token && !isOperators()) request();
  $("invitation").hidden = false;
  clearInterval(clock);
  clock = setInterval(draw, 1000);
  draw();
  joining.draw();
  $("invitation").focus();
}

/// Gets a code. One that still works is withdrawn, since somebody else may have seen it.
async function request() {
  const replace = secondsLeft() > 0 ? code.name : undefined;
  code = { isPending: true };
  draw();
  try {
    const reply = await (await owner.post("invite", { replace })).json();
    code = { shortCode: reply.shortCode, name: reply.name, end: Date.now() + reply.secondsLeft * 1000 };
  } catch (error) { code = { error: error.message }; }
  draw();
}

/// Takes in the result of a poll, and says whether its error is expected: the first invitation
/// restarts the server.
export function expects(error) {
  isServerDown = !!error && !error.status;
  return isServerDown && !$("invitation").closest("[hidden]");
}

const step = (...content) => make("li", "", ...content);
const again = () => pill("New code", "in place of this one", () => { request(); $("invitation").focus(); });

function commandSteps() {
  const local = fleet.computers.find(({ isLocal }) => isLocal)?.name || "this computer";
  return [
    step(`On ${isOperators() ? "the computer that created the fleet" : isolated(local)}, get a code.`, command("bored invite")),
    step("On the new computer, join with that code.", command("bored join CODE")),
  ];
}

function codeSteps() {
  const left = secondsLeft();
  if (code.isPending) return [step("Getting a code…")];
  if (code.error) return [step(make("p", "notice", code.error), again())];
  if (!code.shortCode) return commandSteps();
  if (left <= 0) return [step(make("p", "", "The code has expired."), again())];
  return [step("On the new computer, enter this code on the Computers page, or run the command.",
    make("p", "short-code", code.shortCode), command(`bored join ${code.shortCode}`),
    make("p", "hush", `It works once, on this network, and expires in ${Math.floor(left / 60)}:${String(left % 60).padStart(2, "0")}.`), again())];
}

export function draw() {
  const names = newcomers(), isWaiting = !code.error && !code.isPending && !(secondsLeft() <= 0);
  const awaited = isServerDown ? "the server to restart" : "the new computer";
  $("steps").hidden = !!names.length;
  patch($("steps"),
    step("Copy the BoredMesh package to the new computer, and install it.", command("sudo apt install ./bored_*.deb")), ...codeSteps());
  $("arrival").className = names.length ? "state good" : isWaiting ? "state" : "";
  patch($("arrival"), names.length ? `${listOf(names)} joined your fleet.` : isWaiting ? `Waiting for ${awaited}…` : "");
  patch($("invitation-close"), names.length ? "Done" : "Close");
}
