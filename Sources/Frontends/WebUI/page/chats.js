// The chat list, with full-text search, renaming and deletion.

import { $, button, iconButton, isolated, make, tell, toast } from "./nodes.js";
import * as store from "./store.js";
import { readChats, saveAll, saveOne } from "./transfer.js";

let chats = [];
let current = null;
/// The search results: each chat's matching message and a snippet.
let found = null;
let actions = {};

/// `open(chat, message)`, `renamed(chat)` and `removed(chat)` are called for the user's actions.
export function begin(given) {
  actions = given;
  let pause;
  // Debounce the search while the user types.
  $("search").oninput = () => { clearTimeout(pause); pause = setTimeout(find, 120); };
  $("search").onkeydown = async event => {
    if (event.key === "ArrowDown" || event.key === "Enter" && !event.isComposing) {
      event.preventDefault();
      if (event.key === "Enter") await find();
      const first = $("list").querySelector(".chat");
      if (event.key === "Enter" && found) first?.click(); else first?.focus();
    } else if (event.key === "Escape" && $("search").value) {
      event.stopPropagation();
      $("search").value = "";
      find();
    }
  };
  $("list").onkeydown = move;
  $("export").onclick = saveAll;
  $("import").onclick = () => $("import-file").click();
  $("import-file").onchange = async () => {
    for (const file of $("import-file").files) await readChats(file);
    $("import-file").value = "";
    refresh();
  };
}

/// Reloads the list. `chat` is the open one.
export async function refresh(chat = current) {
  current = chat;
  chats = await store.chats();
  draw();
}

// The list

const days = [[0, "Today"], [1, "Yesterday"], [7, "Last 7 days"], [Infinity, "Earlier"]];

function dayOf(time) {
  const midnight = new Date().setHours(0, 0, 0, 0);
  const age = Math.ceil((midnight - time) / 86400000);
  return days.find(([limit]) => age <= limit)[1];
}

function draw() {
  const focused = document.activeElement?.closest?.("#list li")?.id;
  // Don't redraw during a rename.
  if ($("list").querySelector("input")) return;
  const groups = new Map();
  for (const chat of found ? chats.filter(({ id }) => found.has(id)) : chats) {
    const day = found ? "Results" : dayOf(chat.changed);
    if (!groups.has(day)) groups.set(day, make("ul"));
    groups.get(day).append(item(chat));
  }
  const nodes = [...groups].flatMap(([day, list]) => {
    const title = make("h2", "", day);
    title.id = `group-${day.replace(/\W/g, "")}`;
    list.setAttribute("aria-labelledby", title.id);
    return [title, list];
  });
  const words = found ? "No matching chats." : "Your chats will appear here. They are stored only in this browser.";
  $("list").replaceChildren(...(nodes.length ? nodes : [make("p", "hush", words)]));
  rove($("list").querySelector("[aria-current]")?.parentNode || $("list").querySelector("li"));
  if (focused) document.getElementById(focused)?.firstElementChild.focus({ preventScroll: true });
}

function item(chat) {
  const hit = found?.get(chat.id);
  const open = button(make("span", "name", chat.title || "New chat"), () => actions.open(chat, hit?.message), "chat");
  if (hit?.around) open.append(make("bdi", "around", hit.around[0], make("mark", "", hit.around[1]), hit.around[2]));
  if (chat.id === current?.id) open.setAttribute("aria-current", "page");
  open.tabIndex = -1;
  const node = make("li", "", open);
  node.id = `chat-${chat.id}`;
  node.dir = "auto";
  // There may be a thousand chats, so buttons are added only on hover or focus.
  node.addTools = () => {
    if (!node.querySelector(".tools")) {
      node.append(make("span", "tools",
        iconButton("edit", "Rename", () => rename(chat, node)),
        iconButton("save", "Save as Markdown", () => saveOne(chat)),
        iconButton("delete", "Delete", () => remove(chat))));
    }
  };
  node.onpointerenter = node.addTools;
  node.addEventListener("focusin", () => rove(node));
  return node;
}

/// Roving tabindex: only one chat and its buttons are tab stops, and arrow keys reach the others.
function rove(node) {
  for (const stop of $("list").querySelectorAll("button")) stop.tabIndex = -1;
  node?.addTools();
  for (const stop of node?.querySelectorAll("button") || []) stop.tabIndex = 0;
}

function move(event) {
  const item = event.target.closest("li"), all = [...$("list").querySelectorAll("li")];
  if (!item || event.target.tagName === "INPUT") return;
  const chat = chats.find(({ id }) => item.id === `chat-${id}`);
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) {
    const next = all[all.indexOf(item) + step];
    if (next) { rove(next); next.firstElementChild.focus(); } else if (step < 0) $("search").focus();
  } else if (event.key === "F2") rename(chat, item);
  else if (event.key === "Delete") remove(chat);
  else return;
  event.preventDefault();
}

// Chat actions

function rename(chat, node) {
  const field = make("input");
  field.value = chat.title;
  field.dir = "auto";
  field.maxLength = 100;
  field.setAttribute("aria-label", "Chat name");
  let isOver = false;
  const end = async isKept => {
    if (isOver) return;
    isOver = true;
    field.remove();
    const title = field.value.trim();
    if (isKept && title && title !== chat.title) {
      Object.assign(chat, { title, isNamed: true });
      actions.renamed(chat);
      await store.saveChat(chat);
    }
    await refresh();
    document.getElementById(node.id)?.firstElementChild.focus();
  };
  field.onkeydown = event => {
    if (event.key === "Enter" && !event.isComposing || event.key === "Escape") {
      event.preventDefault();
      event.stopPropagation();
      end(event.key === "Enter");
    }
  };
  field.onblur = () => end(true);
  node.replaceChildren(field);
  field.select();
}

async function remove(chat) {
  const all = [...$("list").querySelectorAll("li")], index = all.findIndex(({ id }) => id === `chat-${chat.id}`);
  actions.removed(chat);
  const kept = await store.remove(chat);
  await refresh();
  const left = $("list").querySelectorAll("li");
  (left[Math.min(index, left.length - 1)]?.firstElementChild || $("new")).focus();
  toast(`Deleted “${isolated(chat.title || "New chat")}”.`, "Undo", async () => {
    await store.restore(kept);
    actions.open(chat);
  });
}

// Search

let search = 0;

async function find() {
  const words = $("search").value.trim(), number = ++search;
  if (!words) { found = null; return draw(); }
  /// The earliest matching message of each chat.
  const hits = new Map();
  const pattern = new RegExp(words.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "i");
  for (const chat of chats) if (pattern.test(chat.title)) hits.set(chat.id, {});
  await store.eachMessage(message => {
    const hit = hits.get(message.chat);
    if (hit?.message?.time < message.time) return;
    const text = [message.text, ...(message.files || []).flatMap(({ name, text }) => [name, text]),
      ...(message.images || []).map(({ name }) => name)].join("\n");
    const place = text.search(pattern);
    if (place < 0) return;
    const end = place + words.length, before = text.slice(Math.max(0, place - 24), place);
    const around = [(place > 24 ? "…" : "") + before, text.slice(place, end), text.slice(end, end + 60)];
    hits.set(message.chat, { message, around });
  });
  // A newer search has started.
  if (number !== search) return;
  found = hits;
  draw();
  tell(hits.size === 1 ? "One chat found" : `${hits.size} chats found`);
}
