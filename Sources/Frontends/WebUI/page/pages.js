// Shows the Computers page or the Models page in place of the chat, as the URL says.

import * as action from "./action.js";
import * as computers from "./computers.js";
import * as invitation from "./invitation.js";
import * as joining from "./joining.js";
import * as models from "./models.js";
import { fleet, mesh } from "./mesh.js";
import { $, command, isolated, make, patch } from "./nodes.js";
import { token } from "./owner.js";
import * as phone from "./phone.js";

const names = ["computers", "models"];
/// The name of the page in view, or undefined for the chat.
export let shown;

/// The name of the page that the URL asks for, if any.
export const wanted = () => names.find(name => location.hash === `#${name}`);

/// `open(name)` goes to a page, and `choose(name)` selects a model for the open chat.
export function begin({ open, choose }) {
  for (const name of names) $(`show-${name}`).onclick = () => open(name);
  action.begin(choose);
  models.begin(choose);
  invitation.begin();
  joining.begin();
}

/// Takes in the result of a poll, and says whether its error is due to a restart that a page has caused.
export const expects = error => invitation.expects(error) || joining.expects(error);

/// Warns, above the chat and every page, that strangers can use this computer.
function drawExposure() {
  $("exposure").hidden = !fleet.isOpenByDefault;
  if (!fleet.isOpenByDefault) return;
  patch($("exposure"), make("p", "", "Anyone who can reach this computer can use the models that it serves. To close it, run:"),
    command(fleet.closeCommand));
}

/// Shows, above the chat and every page, the faults that `bored status` shows.
function drawFaults() {
  const faults = (mesh.findings || []).filter(({ outcome }) => outcome === "fault");
  $("faults").hidden = !faults.length;
  patch($("faults"), ...faults.map(({ subject, sentence, remedy }) =>
    make("p", "", make("strong", "", `${isolated(subject)}:`), ` ${sentence} ${remedy}`)));
}

/// `needsKey` brings back the chat, which asks for the API key.
export function draw(needsKey) {
  const isAllowed = !!mesh.fleet && !needsKey;
  shown = isAllowed ? wanted() : undefined;
  $("pages").hidden = !shown;
  $("log").hidden = $("ask").hidden = !!shown;
  $("owner-hint").hidden = !!token;
  for (const name of names) {
    $(name).hidden = name !== shown;
    Object.assign($(`show-${name}`), { hidden: !isAllowed, ariaCurrent: name === shown ? "page" : null });
  }
  for (const part of [action, computers, invitation, joining, models, phone]) part.draw();
  drawFaults();
  drawExposure();
}
