// The field in which the owner of a computer that is on its own types a code to join a fleet.

import { fleet, mesh, refresh } from "./mesh.js";
import { $, listOf } from "./nodes.js";
import * as owner from "./owner.js";

const restartMilliseconds = 60000;
let isJoining = false;
/// Until when the server may be restarting in the new fleet.
let restartEnd = 0;

export function begin() {
  $("join-form").onsubmit = event => {
    event.preventDefault();
    if (!isJoining) join($("join-code").value.trim());
  };
}

function report(className, text) { Object.assign($("join-result"), { className, textContent: text, hidden: false }); }

async function join(code) {
  isJoining = true;
  report("hush", "Joining…");
  draw();
  try {
    const { computers } = await (await owner.post("join", { code })).json();
    report("state good", computers.length ? `This computer is now in a fleet with ${listOf(computers)}.` : "This computer has joined.");
    $("join-code").value = "";
    $("join-result").focus();
    restartEnd = performance.now() + restartMilliseconds;
  } catch (error) { report("notice", error.message); }
  isJoining = false;
  draw();
  refresh();
}

/// Whether a poll's error is due to the restart that follows joining.
export const expects = error => !!error && !error.status && performance.now() < restartEnd;

export function draw() {
  const hasCompany = fleet.isPrivate && (fleet.computers.some(({ isLocal }) => !isLocal) || fleet.clients?.length);
  const mayJoin = owner.token && !mesh.isAlone && (fleet.isRevoked || !hasCompany);
  $("join-form").hidden = !isJoining && (!mayJoin || !$("invitation").hidden);
  // A button that is really disabled would lose the focus.
  $("join").ariaDisabled = isJoining ? "true" : null;
}
