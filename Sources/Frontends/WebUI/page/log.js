// Renders the open chat's messages and their actions.

import { $, button, copyButton, gauge, icon, iconButton, isolated, make, many, patch, tell } from "./nodes.js";
import { running } from "./answering.js";
import { thisTab } from "./conversation.js";
import { previewOf, thumbnailOf } from "./images.js";
import { Writing } from "./markdown.js";
import { fleet, fleetModel, isLoading, layerRange, obstacle, stall } from "./mesh.js";

const log = $("log");
let actions = {};
let conversation = null;
/// User messages with more characters than this are collapsed.
const longest = 1500;
/// Each message's DOM node and renderer, by ID.
const shown = new Map();
/// The ID of the message being edited.
let edited = null;
const memoryLine = make("p", "memory", "The model only sees messages from here on");

export function begin(given) {
  actions = given;
  log.addEventListener("scroll", () => { $("down").hidden = isAtEnd(); }, { passive: true });
  $("down").onclick = () => { toEnd(); $("prompt").focus(); };
}

export const isAtEnd = () => log.scrollHeight - log.scrollTop - log.clientHeight < 60;

export function toEnd() {
  log.scrollTop = log.scrollHeight;
  $("down").hidden = true;
}

/// Renders the open chat, reusing the nodes of unchanged messages.
export function draw(opened = conversation) {
  if (opened !== conversation) { shown.clear(); edited = null; }
  conversation = opened;
  const path = conversation.path(), nodes = path.map(message => {
    const entry = shown.get(message.id) || create(message);
    fill(entry, message, message === path[path.length - 1]);
    return entry.node;
  });
  const from = path.find(({ id }) => id === path.findLast(({ role }) => role === "assistant")?.from);
  if (from && from !== path[0]) {
    nodes.splice(path.indexOf(from), 0, memoryLine);
  }
  const turns = $("turns").children;
  nodes.forEach((node, index) => { if (turns[index] !== node) $("turns").insertBefore(node, turns[index] || null); });
  while (turns.length > nodes.length) turns[nodes.length].remove();
  $("welcome").hidden = path.length > 0;
}

/// Updates a response whose text or status has changed.
export function grow(message) {
  const entry = shown.get(message.id);
  if (!entry?.node.isConnected) return;
  // Throttle slow rendering, leaving twice its duration for other work.
  entry.frame ||= setTimeout(() => requestAnimationFrame(() => {
    entry.frame = 0;
    if (!running.has(message.id)) return;
    const begin = performance.now(), follows = isAtEnd();
    write(entry, message);
    if (follows) toEnd(); else $("down").hidden = false;
    entry.cost = performance.now() - begin;
  }), Math.min(500, 2 * (entry.cost || 0)));
}

function create(message) {
  const isQuestion = message.role === "user";
  const text = make("div", "text"), extra = make("div", isQuestion ? "files" : "thoughts");
  const status = isQuestion ? null : make("p", "status hush"), loads = isQuestion ? null : make("ul", "loads");
  const foot = make("div", "foot"), node = make("article", isQuestion ? "turn question" : "turn answer",
    make("h2", "unseen", isQuestion ? "You" : "Assistant"), extra, text, status, loads, foot);
  node.tabIndex = -1;
  const entry = { node, text, extra, status, loads, foot };
  if (isQuestion) {
    text.dir = "auto";
    text.textContent = message.text;
    text.hidden = !message.text;
    text.classList.toggle("folded", message.text.length > longest);
    extra.append(...(message.images || []).map(previewOf));
    extra.append(...(message.files || []).map(({ name }) => make("span", "chip", icon("file"), name)));
  } else entry.writing = new Writing(text);
  shown.set(message.id, entry);
  return entry;
}

function fill(entry, message, isLast) {
  entry.node.classList.toggle("last", isLast);
  if (edited === message.id) return;
  if (message.role === "assistant") write(entry, message);
  // Rebuild the buttons only on a change, so that they don't move under the pointer.
  const state = JSON.stringify([message.state, message.reason, message.problem, message.isMended, message.same,
    running.has(message.id), isElsewhere(message), conversation.versions(message).map(({ id }) => id)]);
  if (entry.state === state) return;
  entry.state = state;
  const label = entry.foot.contains(document.activeElement) && document.activeElement.getAttribute("aria-label");
  entry.foot.replaceChildren(...(running.has(message.id) ? [] : foot(message)));
  if (label) entry.foot.querySelector(`[aria-label="${CSS.escape(label)}"]`)?.focus({ preventScroll: true });
}

function write(entry, message) {
  const answering = running.get(message.id), isBusy = !!answering;
  entry.node.classList.toggle("busy", isBusy);
  entry.node.setAttribute("aria-busy", String(isBusy));
  if (entry.written !== message.text || entry.wasBusy && !isBusy) entry.writing.write(message.text, !isBusy);
  entry.written = message.text;
  entry.wasBusy = isBusy;
  if (message.thoughts) {
    if (!entry.extra.firstChild) {
      const words = make("p");
      words.dir = "auto";
      entry.extra.append(make("details", "hush", make("summary"), words));
    }
    const [title, words] = entry.extra.firstChild.children;
    title.textContent = isBusy && !message.text ? "Thinking…" : "Reasoning";
    if (words.textContent !== message.thoughts) words.textContent = message.thoughts;
  }
  const status = answering ? progress(answering) : "";
  if (entry.status.textContent !== status) {
    entry.status.textContent = status;
    if (answering?.phase === "waiting") tell(status);
    // A screen reader would read out every percentage.
    if (answering?.phase === "encoding" && entry.phase !== "encoding") tell("Encoding images");
  }
  entry.phase = answering?.phase;
  entry.status.hidden = !status;
  patch(entry.loads, ...(status ? loadProgress(fleetModel(message.model)) : []));
}

/// A row for each computer that is copying or has loaded its share of a model that is not ready yet.
function loadProgress(model) {
  return !isLoading(model) ? [] : fleet.computers.map(({ name, models, downloads }) => {
    const copy = downloads.find(each => each.model === model.name), held = models.filter(each => each.name === model.name);
    if (!copy && !held.length) return null;
    return make("li", "", make("span", "", isolated(name)), copy ? gauge(`Copying to ${name}`, copy.bytes, copy.totalBytes)
      : make("span", "hush", `Loaded ${held.map(({ layers }) => layerRange(layers)).join(", ")}`));
  });
}

function progress({ phase, obstacle: error, answer, caughtUp, wroteAt, encoded, status }) {
  if (phase === "waiting") return obstacle(answer.model, error);
  if (status?.at > Math.max(wroteAt, Date.now() - 6000)) return status.text.replace(/^copying/, "Copying").replace(/^reading/, "Reading");
  if (phase === "asking") return Date.now() - answer.asked > 1500 ? obstacle(answer.model) : "";
  if (phase === "encoding") return `Encoding images: ${Math.floor(100 * encoded)}%`;
  if (phase === "reading") return Date.now() - answer.asked > 1500 ? "Processing prompt…" : "";
  if (Date.now() - wroteAt > 2000) return stall(answer.model);
  return caughtUp < 1 ? `Resuming: ${Math.floor(100 * caughtUp)}% regenerated` : "";
}

// Message footers

function foot(message) {
  const versions = conversation.versions(message), tools = make("div", "tools");
  if (versions.length > 1) {
    const index = versions.indexOf(message);
    const step = (name, label, to) => {
      const node = iconButton(name, label, () => actions.show(versions[to]));
      node.disabled = !versions[to];
      return node;
    };
    tools.append(make("span", "versions", step("left", "Previous version", index - 1),
      make("span", "", `${index + 1} / ${versions.length}`), step("right", "Next version", index + 1)));
  }
  const kind = message.role === "user" ? "message" : "response";
  if (message.text) tools.append(copyButton(() => message.text, `Copy ${kind}`));
  if (message.role === "user") {
    const { text } = shown.get(message.id);
    if (message.text.length > longest) {
      const label = () => text.classList.contains("folded") ? "Show all" : "Show less";
      const fold = button(label(), () => { text.classList.toggle("folded"); fold.textContent = label(); });
      tools.append(fold);
    }
    tools.append(iconButton("edit", "Edit", () => edit(message)));
    return [tools];
  }
  tools.append(iconButton("again", "Regenerate", () => actions.another(message)));
  if (message.text) {
    const same = iconButton("same", "Reproduce", () => actions.again(message));
    same.title = "Reproduce: the same seed gives the same response on any computer";
    tools.append(same);
  }
  tools.append(facts(message));
  const caveat = message.isUnverified && make("div", "badge", "Not verified: strangers computed this response.");
  return [notice(message), caveat, tools].filter(Boolean);
}

/// The model, computers and speed of a response. Its other figures are in the tooltip.
function facts({ model, computers, speed, tokens, speculation: drafts, seed }) {
  const line = (...parts) => parts.filter(Boolean).join(" · ");
  const node = make("span", "facts", line(isolated(model),
    computers?.length && `computed by ${computers.map(computerName).map(isolated).join(", ")}`,
    speed && `${+speed.toPrecision(speed < 100 ? 2 : 3)} tokens/s`));
  node.title = line(tokens && many(tokens, "token"),
    drafts?.drafted && `${drafts.accepted} of ${drafts.drafted} drafts accepted, ${(+drafts.speedup).toFixed(1)}× speed`,
    `seed ${seed}`);
  return node;
}

/// Whether another tab is generating this response, judging by its heartbeat.
const isElsewhere = message =>
  message.state === "running" && message.tab !== thisTab && Date.now() - message.beat < 3000;

/// A notice about an incomplete response and its remedies, or about anything else unusual.
function notice(message) {
  const { problem, reason, state } = message;
  const line = (text, ...buttons) => make("div", "badge", make("span", "", text), ...buttons);
  const goOn = button("Continue", () => actions.goOn(message), "plain");
  if (problem) return trouble(message);
  if (isElsewhere(message)) {
    setTimeout(() => draw(), 3100);
    return line("This response is being generated in another tab.");
  }
  if (state === "running") return line("This response was interrupted.", goOn);
  if (state === "stopped") return line("Stopped.", goOn);
  if (reason === "length" && message.settings.length) return line("Stopped at the token limit.", goOn);
  if (reason === "length") {
    const isFirst = conversation.path(message).length === 2;
    return line("Stopped: the model's context is full.", ...(isFirst ? []
      : [button("Drop old messages and regenerate", () => actions.forget(message), "plain")]));
  }
  if (message.sawPreview) return line("The model saw a small copy of an image whose original is no longer stored.");
  if (message.same != null) return line(message.same ? "Identical to the original." : "Differs from the original.");
  if (!message.isMended) return null;
  const node = line("Recovered from a failure.");
  node.title = "A computer left during generation. Another one took over, and the output is unaffected.";
  return node;
}

function trouble(message) {
  const { problem } = message, node = make("div", "notice", make("p", "", problem.text));
  const question = conversation.messages.get(message.parent);
  const offer = (label, action) => node.append(button(label, action, "plain"));
  if (problem.kind === "long") offer("Drop the oldest messages", () => actions.forget(message));
  const hasImages = !!question?.images?.length;
  if (problem.kind === "alone" && !hasImages) offer("Truncate", () => actions.shorten(message));
  if (problem.kind !== "other" || hasImages) offer("Edit message", () => edit(question));
  if (problem.kind === "model" || problem.kind === "other") offer("Try again", () => actions.goOn(message));
  return node;
}

/// Opens an editor for a user message. The result becomes a new version.
export function edit(question) {
  const entry = shown.get(question?.id);
  if (!entry || edited) return;
  edited = question.id;
  const field = make("textarea"), end = () => {
    edited = null;
    form.remove();
    entry.node.classList.remove("edited");
  };
  field.value = question.text;
  field.dir = "auto";
  field.setAttribute("aria-label", "Your message");
  const cancel = button("Cancel", () => { end(); $("prompt").focus(); });
  const images = new Set(question.images), thumbnails = make("ul", "thumbnails", ...[...images].map(image =>
    thumbnailOf(image, ({ currentTarget }) => { images.delete(image); currentTarget.parentNode.remove(); field.focus(); })));
  thumbnails.setAttribute("aria-label", "Attached images");
  const form = make("form", "editor", thumbnails, field, make("div", "row", cancel, make("button", "send text", "Send")));
  form.onsubmit = event => {
    event.preventDefault();
    if (!field.value.trim() && !question.files?.length && !images.size) return;
    end();
    actions.edited(question, field.value.trim(), [...images]);
  };
  field.oninput = () => fit(field);
  field.onkeydown = event => {
    if (event.key === "Escape") { event.stopPropagation(); cancel.click(); }
    if (isSending(event)) { event.preventDefault(); form.requestSubmit(); }
  };
  entry.node.classList.add("edited");
  entry.node.append(form);
  fit(field);
  field.focus();
  field.setSelectionRange(field.value.length, field.value.length);
}

/// Whether a key press sends the message. On phones, Enter inserts a newline.
export function isSending(event) {
  const isPhone = matchMedia("(hover: none) and (pointer: coarse)").matches;
  return event.key === "Enter" && !event.shiftKey && !event.isComposing && (!isPhone || event.ctrlKey || event.metaKey);
}

export function fit(field) {
  field.style.height = "auto";
  field.style.height = `${field.scrollHeight}px`;
}

/// Scrolls to a message and focuses it.
export function reveal(message) {
  const node = shown.get(message.id)?.node;
  node?.scrollIntoView({ block: "center" });
  node?.focus({ preventScroll: true });
}

/// The server calls itself "this computer", which on a phone would mean the phone.
function computerName(name) {
  if (name !== "this computer" || /^(localhost|127\..*|\[::1\])$/.test(location.hostname)) return name;
  return fleet.computers.find(({ isLocal }) => isLocal)?.name ?? "the server";
}
