// "Add a computer": shows the commands to run, and waits for the new member. A code never
// passes through the page, whose traffic may be unencrypted.

import { fleet } from "./mesh.js";
import { $, command, isolated, listOf, make, patch } from "./nodes.js";

/// The IDs of the members that the fleet had when the steps were opened.
const known = new Set();
let isServerDown = false;

export function begin() {
  $("add-computer").onclick = open;
  $("invitation-close").onclick = () => { $("invitation").hidden = true; $("add-computer").focus(); };
}

const members = () => fleet.isPrivate ? fleet.computers.filter(({ isLocal }) => !isLocal) : [];

function open() {
  const local = fleet.computers.find(({ isLocal }) => isLocal)?.name || "this computer";
  const step = (text, line) => make("li", "", text, command(line));
  $("steps").replaceChildren(
    step("Copy the BoredMesh package to the new computer, and install it.", "sudo apt install ./bored_*.deb"),
    step(`On ${fleet.isPrivate && !fleet.codes ? "the computer that created the fleet" : isolated(local)}, get a code.`, "bored invite"),
    step("On the new computer, join with that code.", "bored join CODE"));
  for (const { id } of members()) known.add(id);
  $("invitation").hidden = false;
  draw();
  $("invitation").focus();
}

/// Takes in the result of a poll, and says whether its error is expected: the first invitation
/// restarts the server.
export function expects(error) {
  isServerDown = !!error && !error.status;
  return isServerDown && !$("invitation").closest("[hidden]");
}

export function draw() {
  const names = members().filter(({ id, state }) => !known.has(id) && state !== "offline").map(({ name }) => name);
  const awaited = isServerDown ? "the server to restart" : "the new computer";
  $("arrival").className = names.length ? "state good" : "state";
  patch($("arrival"), names.length ? `${listOf(names)} joined your fleet.` : `Waiting for ${awaited}…`);
  patch($("invitation-close"), names.length ? "Done" : "Close");
}
