// The owner's token and requests, and the progress of the one model action that runs at a time.

import { call, useOwnerToken } from "./gateway.js";
import { refresh } from "./mesh.js";
import { recall, remember } from "./remember.js";

/// The owner token, once the server has accepted it.
export let token = "";
/// An owner token from the URL that the server has yet to check. A wrong one displaces nothing.
let offered = "";
/// The running or most recent action, from `GET /mesh/action`, or null.
export let action = null;
/// The number of actions and cancellations sent, and of those that await their response.
let sentCount = 0, pendingCount = 0;
/// Settles once the last of them has its response.
let lastSent = Promise.resolve();
let timer, draw = () => {};

/// `changed` is called whenever the token or the action may have changed.
export function begin(changed) { draw = changed; }

/// Takes the owner token that `bored page` puts in the URL, and removes it from the address bar.
export function takeToken() {
  const found = location.hash.match(/^#owner=(\w+)$/);
  if (!found) return;
  useOwnerToken(offered = found[1]);
  history.replaceState(null, "", location.pathname + location.search);
  poll();
}

export function post(verb, fields) {
  const headers = { "X-Owner-Token": token, "Content-Type": "application/json" };
  return call(`mesh/${verb}`, { method: "POST", headers, body: JSON.stringify(fields) });
}

/// Checks the token, and picks up actions that another tab has started.
export async function poll() {
  clearTimeout(timer);
  const tried = offered || token || recall("owner"), count = sentCount;
  if (!tried || pendingCount) return;
  try {
    const reply = await (await call("mesh/action", { headers: { "X-Owner-Token": tried } })).json();
    if (offered === tried) offered = "";
    remember("owner", token = tried);
    // A response that was overtaken by a click is out of date.
    if (count === sentCount && !pendingCount) show(reply.action);
  } catch (error) {
    // The next poll of the mesh retries after any other error.
    if (error.status !== 403) return;
    if (offered === tried) offered = "";
    useOwnerToken(offered);
    if (recall("owner") === tried) remember("owner", "");
    if (token === tried) { token = ""; action = null; }
    draw();
    poll();
  }
}

/// Sends one request at a time. A quick cancellation could otherwise overtake its action, or its response could.
export function send(verb, fields) {
  sentCount++;
  pendingCount++;
  const sent = lastSent.then(async () => {
    try {
      show((await (await post(verb, fields)).json()).action);
    } finally { pendingCount--; }
  });
  lastSent = sent.catch(() => {});
  return sent;
}

/// The action that the server refused to start, shown until it is dismissed or another one starts.
export let refused = null;

export async function start(step, fields) {
  const before = action;
  refused = null;
  action = { state: "running", step, source: fields.source, model: fields.model };
  draw();
  try { await send(step, fields); } catch (error) {
    refused = { ...action, state: "failed", error: error.message };
    action = before;
    draw();
  }
}

function show(latest) {
  const hasEnded = action?.state === "running" && latest?.state !== "running";
  action = latest;
  draw();
  if (hasEnded) refresh();
  clearTimeout(timer);
  if (action?.state === "running") timer = setTimeout(poll, 500);
}

export function dismiss() {
  if (action && action.state !== "running") remember("dismissed", action.id);
  refused = null;
  draw();
}
