// Exports one chat as Markdown, and exports and imports all chats as JSON.

import { asMarkdown, Conversation } from "./conversation.js";
import { isImageURL } from "./images.js";
import { many, save, toast } from "./nodes.js";
import * as originals from "./originals.js";
import * as store from "./store.js";

export async function saveOne(chat) {
  const name = chat.title.replace(/[^\p{L}\p{N}]+/gu, "-").replace(/^-|-$/g, "").slice(0, 60) || "chat";
  const conversation = new Conversation(chat, await store.messages(chat.id));
  save(`${name}.md`, "text/markdown", asMarkdown(conversation));
}

/// The total length of the images in an export. Browsers can't import a file of 512 MB as a string.
const mostImageCharacters = 300e6;

export async function saveAll() {
  const chats = await store.chats(), messages = [], day = new Date().toISOString().slice(0, 10);
  if (!chats.length) return toast("There are no chats yet.");
  await store.eachMessage(message => messages.push(message));
  const ids = await originals.ids(), images = [];
  for (let length = 0; ids.length && length < mostImageCharacters;) {
    const image = await originals.find(ids.pop());
    if (image) { images.push(image); length += image.url.length; }
  }
  if (ids.length) toast(`To limit its size, the export has only small copies of your ${many(ids.length, "oldest image")}.`);
  const all = { format: "bored-chats", version: 1, chats, messages, images };
  save(`chats-${day}.json`, "application/json", JSON.stringify(all, null, 1));
}

// Imported files are untrusted, so every field is validated or dropped.

const text = value => typeof value === "string" ? value : "";
const number = (value, other = null) => Number.isFinite(value) ? value : other;
const list = value => Array.isArray(value) ? value : [];
const isRecord = record => /^[\w-]{1,100}$/.test(record?.id);

const chatFrom = ({ id, title, isNamed, made, changed, leaf, forgets }) => ({
  id, title: text(title), isNamed: !!isNamed, made: number(made, Date.now()), changed: number(changed, Date.now()),
  leaf: text(leaf), forgets: !!forgets,
});

function messageFrom({ id, chat, parent, role, files, settings, seed, ...rest }) {
  const time = number(rest.time, Date.now());
  const both = { id, chat, parent: text(parent) || null, role, time, text: text(rest.text) };
  if (role === "user") {
    const images = list(rest.images).filter(image => isRecord(image) && isImageURL(image.preview))
      .map(({ id, name, preview }) => ({ id: text(id), name: text(name), preview }));
    return { ...both, images, files: list(files).map(file => ({ name: text(file?.name), text: text(file?.text) })) };
  }
  const { system, temperature, length } = settings || {};
  return {
    ...both, thoughts: text(rest.thoughts), model: text(rest.model), seed: /^\d{1,20}$/.test(seed) ? seed : "1",
    settings: { system: text(system), temperature: number(temperature), length: number(length) },
    state: rest.state === "done" ? "done" : "stopped", reason: text(rest.reason), tokens: number(rest.tokens),
    isMended: !!rest.isMended, sawPreview: !!rest.sawPreview, from: text(rest.from), speed: number(rest.speed),
    computers: Array.isArray(rest.computers) ? rest.computers.map(text) : [], isUnverified: !!rest.isUnverified,
  };
}

/// Imports the chats in a file, leaving existing ones unchanged.
export async function readChats(file) {
  let data;
  try { data = JSON.parse(await file.text()); } catch { /* Reported below. */ }
  if (data?.format !== "bored-chats" || !Array.isArray(data.chats) || !Array.isArray(data.messages)) {
    return toast(`${file.name} contains no chats. Choose a file created by “Export all”.`);
  }
  const places = new Set((await store.chats()).map(({ id }) => id)), known = new Set(places);
  await store.eachMessage(({ id }) => known.add(id));
  const chats = data.chats.filter(chat => isRecord(chat) && !known.has(chat.id)).map(chatFrom);
  for (const { id } of chats) places.add(id);
  const messages = data.messages.filter(message => isRecord(message) && !known.has(message.id)
    && places.has(message.chat) && ["user", "assistant"].includes(message.role)).map(messageFrom);
  const stored = new Set(await originals.ids());
  const images = list(data.images)
    .filter(image => isRecord(image) && !stored.has(image.id) && places.has(image.chat) && isImageURL(image.url))
    .map(({ id, chat, time, url }) => ({ id: text(id), chat, time: number(time, Date.now()), url }));
  try { await store.restore({ chats, messages }); } catch (error) {
    return toast(`Import failed: browser storage is full (${error.name}).`);
  }
  toast(chats.length === 1 ? "Imported 1 chat." : `Imported ${chats.length} chats.`);
  await originals.save(images);
}
