// The web UI's entry point: the open chat, sending messages and the global keyboard shortcuts.

import { $, capitalized, isolated, make, patch, tell, toast } from "./nodes.js";
import { hasKey, takeKey, useKey } from "./gateway.js";
import { Conversation, newAnswer, newChat, newQuestion, thisTab, titleOf } from "./conversation.js";
import { Answering, running } from "./answering.js";
import { beginningOf, firstThatFits, roomOf } from "./memory.js";
import * as chats from "./chats.js";
import * as composer from "./composer.js";
import * as earnings from "./earnings.js";
import * as jobs from "./jobs.js";
import * as log from "./log.js";
import * as map from "./map.js";
import * as mesh from "./mesh.js";
import * as originals from "./originals.js";
import * as owner from "./owner.js";
import * as pages from "./pages.js";
import * as store from "./store.js";
import { recall, remember } from "./remember.js";

/// The chats opened since the page loaded, by ID. Their responses continue in the background.
const opened = new Map();
let open = new Conversation(newChat());

const runningHere = () => [...running.values()].find(({ answer }) => answer.chat === open.chat.id);

function draw() {
  log.draw(open);
  composer.setBusy(!!runningHere());
  drawView();
}

/// Shows the chat or a page, with its title and the owner's controls.
function drawView() {
  pages.draw(meshError?.status === 401);
  earnings.follow(owner.token);
  jobs.follow(owner.token);
  const title = pages.shown ? capitalized(pages.shown) : open.chat.title;
  patch($("title"), title || "New chat");
  document.title = title ? `${isolated(title)} – BoredMesh` : "BoredMesh";
}

// Saving

let wasFull = false;

async function keep(conversation, ...messages) {
  if (conversation.isDeleted) return;
  try {
    for (const message of messages) await store.saveMessage(message);
    await store.saveChat(conversation.chat);
    wasFull = false;
  } catch (error) {
    if (!wasFull) toast(`Browser storage is full (${error.name}). Export your chats, then delete some.`);
    wasFull = true;
  }
}

// Sending

function send(text, files, images) {
  if (runningHere()) { toast("A response is still being generated. Press Escape to stop it."); return false; }
  const listed = images.map(({ id, name, preview }) => ({ id, name, preview }));
  const question = newQuestion(open.chat, open.leaf?.id || null, text, files, listed);
  askFrom(question, images.map(({ id, url }) => ({ id, chat: question.chat, time: question.time, url })));
  return true;
}

/// Adds a user message to the open chat and generates a response. `files` are the originals of its
/// new images.
function askFrom(question, files = []) {
  const conversation = open, { chat } = open, isNew = !opened.has(chat.id);
  open.add(question);
  if (!chat.isNamed && !chat.title) chat.title = titleOf(question);
  chat.changed = Date.now();
  opened.set(chat.id, open);
  if (isNew) {
    // Without this, a browser may evict chats when the disk is nearly full.
    navigator.storage?.persist?.();
    history.pushState(null, "", `#${chat.id}`);
    composer.turnTo(chat.id);
  }
  originals.hold(files);
  // The text is saved first, in case there is no room for both.
  keep(open, question).then(() => {
    chats.refresh(chat);
    if (!conversation.isDeleted) originals.save(files);
  });
  answer(question);
}

/// Adds a new version of the response. `earlier` is a version to compare it with.
function answer(question, { seed = composer.chosenSeed(), earlier, wasCut = false } = {}) {
  const model = earlier?.model || composer.chosenName();
  const next = newAnswer(question, model, earlier?.settings || composer.settings(), seed);
  Object.assign(next, { wasCut }, earlier?.from && { from: earlier.from });
  open.add(next);
  if (!earlier) composer.followChat(model);
  return run(open, next, earlier);
}

/// Generates a response, or resumes an incomplete one.
async function run(conversation, answer, earlier) {
  const question = conversation.messages.get(answer.parent);
  const path = conversation.path(question);
  const answering = new Answering(answer, signal => remembered(conversation, answer, path, signal), () => {
    if (conversation === open) log.grow(answer);
    // Save regularly, so that a reload loses at most half a second.
    if (Date.now() - answer.beat > 500) { answer.beat = Date.now(); keep(conversation, answer); }
  });
  Object.assign(answer, { problem: null, tab: thisTab, asked: Date.now(), beat: 0 });
  running.set(answer.id, answering);
  draw();
  log.toEnd();
  tell("Generating a response");
  if (mesh.isLoading(mesh.fleetModel(answer.model))) mesh.refresh();
  // Refresh the status, which appears only during long waits.
  const clock = setInterval(answering.changed, 1000);
  try {
    await answering.run();
    if (earlier && answer.state === "done" && earlier.state === "done") answer.same = earlier.text === answer.text;
  } catch (error) {
    answer.state = "broken";
    answer.problem = problem(error, path, answer);
  }
  clearInterval(clock);
  running.delete(answer.id);
  conversation.chat.changed = Date.now();
  await keep(conversation, answer);
  if (conversation === open) {
    const follows = log.isAtEnd();
    draw();
    if (follows) log.toEnd();
    tell(answer.problem?.text || answer.text);
  }
  chats.refresh();
}

/// The messages to send: all of them, or those that fit if the user agreed to drop old ones.
async function remembered(conversation, answer, path, signal) {
  await mesh.ready(signal);
  if (!answer.model) composer.followChat(answer.model = composer.chosenName());
  const from = path.findIndex(({ id }) => id === answer.from);
  if (from >= 0) return path.slice(from);
  const model = mesh.models?.find(({ id }) => id === answer.model);
  if (!conversation.chat.forgets || !model) return path;
  // A response that was cut off needs extra room.
  const first = answer.wasCut ? await firstThatFits(path, answer, roomOf(model) / 2) || path.at(-1)
    : await firstThatFits(path, answer, roomOf(model));
  if (!first) throw Object.assign(new Error("alone"), { isTooLong: true, isAlone: true });
  answer.from = first.id;
  return path.slice(path.indexOf(first));
}

/// Converts an error to a message for the web UI.
function problem(error, path, { model }) {
  const questions = path.filter(({ role }) => role === "user").length;
  if (error.isTooLarge) {
    return questions === 1 ? { kind: "alone", text: "This message is larger than the server accepts." }
      : { kind: "long", text: "This chat and its attachments are larger than the server accepts." };
  }
  if (error.isTooLong && (error.isAlone || questions === 1)) {
    const length = mesh.models?.find(({ id }) => id === model)?.context_length;
    const most = length ? ` Its context is ${length.toLocaleString("en")} tokens, including the response.` : "";
    return { kind: "alone", text: `This message is too long for ${isolated(model)}.${most}` };
  }
  if (error.isTooLong) return { kind: "long", text: `This chat no longer fits in the context of ${isolated(model)}.` };
  if (error.code === "model_not_found") {
    return { kind: "model", text: `${isolated(model)} is no longer available. Choose another model and try again.` };
  }
  if (error.code === "images_not_supported") {
    return { kind: "model", text: `This chat has images, which ${isolated(model)} doesn't accept. Choose another model and try again.` };
  }
  return { kind: "other", text: error.message };
}

const actions = {
  show(message) {
    open.show(message);
    store.saveChat(open.chat).catch(() => { /* Only the selected version is lost. */ });
    draw();
  },
  another: message => answer(open.messages.get(message.parent), { seed: "" }),
  again: message => answer(open.messages.get(message.parent), { seed: message.seed, earlier: message }),
  goOn(message) {
    if (message.reason === "length") message.settings = { ...message.settings, length: null };
    if (message.problem?.kind === "model") message.model = composer.chosenName() || message.model;
    message.reason = null;
    run(open, message);
  },
  forget(message) {
    open.chat.forgets = true;
    if (message.text) return answer(open.messages.get(message.parent), { seed: "", wasCut: true });
    run(open, message);
  },
  edited(question, text, images) {
    askFrom(newQuestion(open.chat, question.parent, text, question.files, images));
  },
  /// Truncates the longest part of a message so that the message fits.
  async shorten(message) {
    const old = open.messages.get(message.parent), model = mesh.models?.find(({ id }) => id === message.model);
    if (!model) return toast("This model is not available right now.");
    const files = (old.files || []).map(file => ({ ...file }));
    const parts = [old, ...files];
    const longest = parts.reduce((one, other) => other.text.length > one.text.length ? other : one);
    const rest = parts.filter(part => part !== longest).map(({ text }) => text).join("\n");
    try {
      const room = roomOf(model) * 0.9 - (rest ? (await beginningOf(rest, model, Infinity)).length / 3 : 0);
      const text = await beginningOf(longest.text, model, Math.max(16, room));
      if (longest !== old) longest.text = text;
      askFrom(newQuestion(open.chat, old.parent, longest === old ? text : old.text, files));
    } catch (error) { toast(error.message); }
  },
};

// Chats

/// Opens a chat, or a new one, and optionally scrolls to a message.
async function openChat(chat, message) {
  const focused = document.activeElement;
  let conversation = chat && opened.get(chat.id);
  if (chat && !conversation) {
    conversation = new Conversation(chat, await store.messages(chat.id));
    opened.set(chat.id, conversation);
  }
  open = conversation || new Conversation(newChat());
  if (message && !open.path().some(({ id }) => id === message.id)) open.show(open.messages.get(message.id));
  const place = chat ? `#${chat.id}` : "";
  if (location.hash !== place) history.pushState(null, "", place || location.pathname);
  $("trouble").replaceChildren();
  composer.followChat(open.path().findLast(({ model }) => model)?.model || "");
  drawState();
  draw();
  log.toEnd();
  composer.turnTo(chat?.id);
  chats.refresh(open.chat);
  showChats(!isNarrow.matches && $("chats").dataset.shown === "true");
  // The user may have begun to search or rename while the messages were loading.
  const isTyping = document.activeElement !== focused && document.activeElement.matches("input");
  if (message) log.reveal(message); else if (!isTyping) toPrompt();
}

/// Focuses the input, except on phones, where the keyboard would cover half the page.
const toPrompt = () => (matchMedia("(hover: none) and (pointer: coarse)").matches ? $("log") : $("prompt")).focus();

function openPage(name) {
  if (pages.wanted() !== name) history.pushState(null, "", `#${name}`);
  drawView();
  closeDrawers();
  $("pages").scrollTop = 0;
  $(name).focus({ preventScroll: true });
  mesh.refresh();
}

/// Opens the chat or page named in the URL, so that reloading and history navigation work.
async function openAddress() {
  takeKey();
  owner.takeToken();
  drawView();
  if (pages.wanted()) return;
  const id = location.hash.slice(1), chat = (await store.chats()).find(chat => chat.id === id);
  const isOpen = id === (opened.has(open.chat.id) ? open.chat.id : "");
  // The user may have sent a message in the meantime.
  if (!isOpen && id === location.hash.slice(1)) await openChat(chat);
}

/// Throttles updates from other tabs, which are frequent during generation.
const late = new Map();
function heard(id) {
  if (!late.has(id)) late.set(id, setTimeout(() => { late.delete(id); merge(id); }, 300));
}

/// Merges another tab's changes, keeping the responses that this tab is generating.
async function merge(id) {
  chats.refresh();
  const conversation = opened.get(id);
  if (!conversation) return;
  // What this tab does during the reads is newer than what they return.
  const { title } = conversation.chat, ownAnswers = new Set(running.keys());
  const stored = (await store.chats()).find(chat => chat.id === id);
  if (!stored) return forgetChat(id);
  for (const message of await store.messages(id)) {
    const known = conversation.messages.get(message.id);
    if (ownAnswers.has(message.id) || running.has(message.id)) continue;
    if (known) Object.assign(known, message); else conversation.messages.set(message.id, message);
  }
  const { leaf, chat } = conversation;
  const renamed = chat.title === title ? {} : { title: chat.title, isNamed: chat.isNamed };
  Object.assign(chat, stored, { leaf: leaf?.id }, renamed);
  if (leaf) conversation.show(leaf);
  if (conversation === open) draw();
}

/// Handles the deletion of a chat in this tab or another.
function forgetChat(id) {
  for (const { answer, stopper } of running.values()) if (answer.chat === id) stopper.abort();
  if (opened.has(id)) opened.get(id).isDeleted = true;
  opened.delete(id);
  if (open.chat.id === id) openChat();
}

function stop() { runningHere()?.stop(); }

// Panels

const isNarrow = matchMedia("(max-width: 860px)"), isMedium = matchMedia("(max-width: 1240px)");

function showPanel(name, isShown, isDrawer, focus) {
  const panel = $(name);
  panel.hidden = !isShown;
  panel.dataset.shown = isShown;
  panel.classList.toggle("drawer", isDrawer);
  $("veil").hidden = ![$("chats"), $("mesh")].some(each => !each.hidden && each.classList.contains("drawer"));
  // Content under a drawer must not be reachable by keyboard either.
  document.querySelector("main").inert = !$("veil").hidden;
  if (focus) (isShown ? panel.querySelector(focus) : $(name === "mesh" ? "state" : "show-chats")).focus();
}

function showChats(isShown, focus) {
  showPanel("chats", isShown, isNarrow.matches, focus);
  $("show-chats").hidden = isShown && !isNarrow.matches;
  if (!isNarrow.matches) remember("chats", isShown ? "shown" : "hidden");
}

function showMesh(isShown, focus) {
  showPanel("mesh", isShown, isMedium.matches, focus);
  $("state").setAttribute("aria-expanded", String(isShown));
  if (!isMedium.matches) remember("mesh", isShown ? "shown" : "hidden");
}

function showSection(id) {
  if (isNarrow.matches) showChats(false);
  showMesh(true, `#${id}`);
  $(id).scrollIntoView();
}

async function useModel(name) {
  await openChat(opened.get(open.chat.id)?.chat);
  composer.choose(name);
}

function arrange() {
  showChats(!isNarrow.matches && recall("chats") !== "hidden");
  showMesh(!isMedium.matches && recall("mesh") === "shown");
}

function closeDrawers() {
  if (isNarrow.matches) showChats(false, "button");
  if (isMedium.matches && !$("mesh").hidden) showMesh(false, "button");
}

// API key

function askForKey(error) {
  if ($("trouble").firstChild) return;
  const field = make("input"), kept = make("input");
  field.type = "password";
  field.required = true;
  field.autocomplete = "current-password";
  field.setAttribute("aria-label", "API key");
  kept.type = "checkbox";
  const form = make("form", "key", field, make("button", "send text", "Use key"),
    make("label", "hush", kept, " Remember in this browser"));
  form.onsubmit = event => {
    event.preventDefault();
    useKey(field.value.trim(), kept.checked);
    $("trouble").replaceChildren();
    $("prompt").focus();
    mesh.refresh();
  };
  // The server's message for a missing key is written for API clients.
  const words = hasKey() ? error.message : "Enter your API key for this server.";
  $("trouble").replaceChildren(make("div", "card", make("p", "", words), form));
  field.focus();
}

// Keyboard shortcuts

function press(event) {
  if ($("delete").open) return;
  const isCommand = event.ctrlKey || event.metaKey, key = event.key.toLowerCase();
  if (isCommand && !event.shiftKey && key === "k") {
    showChats(true);
    $("search").focus();
    $("search").select();
  } else if (isCommand && event.shiftKey && key === "o") openChat();
  else if (event.key === "Escape" && !$("veil").hidden) closeDrawers();
  else if (event.key === "Escape" && runningHere() && !pages.shown) stop();
  else if (event.key === "Escape" && document.activeElement !== $("prompt")) $("prompt").focus();
  else return;
  event.preventDefault();
}

// Startup

/// The last error from polling the mesh's status, or null.
let meshError = null;

function drawState() {
  if (!mesh.models && !meshError) return;
  const [color, words] = mesh.summary(meshError, composer.chosenName());
  $("state").className = `state quiet ${color}`;
  if ($("state").textContent !== words) $("state").firstElementChild.textContent = words;
  if (mesh.models) map.draw(composer.chosenName());
}

function meshChanged(error) {
  meshError = pages.expects(error) ? null : error;
  composer.drawModels();
  if (!error) owner.poll();
  drawView();
  drawState();
  if (error?.status === 401) askForKey(error);
  if (!error) $("trouble").replaceChildren();
}

async function begin() {
  takeKey();
  log.begin(actions);
  composer.begin({
    send, stop, modelChanged: drawState,
    editLast: () => log.edit(open.path().findLast(({ role }) => role === "user")),
  });
  chats.begin({
    open: openChat,
    renamed: chat => { const known = opened.get(chat.id); if (known) Object.assign(known.chat, chat); draw(); },
    removed: ({ id }) => forgetChat(id),
  });
  pages.begin({ open: openPage, choose: useModel });
  owner.begin(drawView);
  owner.takeToken();
  $("show-earnings").onclick = () => { earnings.refresh(); showSection("earnings"); };
  $("show-jobs").onclick = () => showSection("jobs");
  $("new").onclick = () => openChat();
  $("show-chats").onclick = () => showChats(true, "#new");
  $("hide-chats").onclick = () => showChats(false, "button");
  $("state").onclick = () => showMesh($("mesh").hidden, "button");
  $("hide-mesh").onclick = () => showMesh(false, "button");
  $("veil").onclick = closeDrawers;
  for (const width of [isNarrow, isMedium]) width.onchange = arrange;
  arrange();
  document.addEventListener("keydown", press);
  window.addEventListener("popstate", openAddress);
  window.addEventListener("pagehide", () => { for (const { answer } of running.values()) store.saveMessage(answer); });
  composer.turnTo();
  mesh.watch(meshChanged, () => !!pages.shown || runningHere()?.phase === "asking");
  if (!await store.isKept) {
    toast("Browser storage is unavailable, so chats are lost when this tab closes. Export any you need.");
  }
  store.listen(heard);
  await openAddress();
  chats.refresh(open.chat);
  draw();
}
begin();
