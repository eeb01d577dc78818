// Stores chats in IndexedDB. Each chat and each message is a separate record, so tabs that write to
// the same chat don't overwrite each other. If storage is unavailable, chats last only as long as
// the tab.

import * as originals from "./originals.js";

const tables = ["chats", "messages"];
let database = null;
const unkept = { chats: new Map(), messages: new Map() };
const others = "BroadcastChannel" in window ? new BroadcastChannel("chats") : null;

const done = request => new Promise((resolve, reject) => {
  request.onsuccess = () => resolve(request.result);
  request.onerror = () => reject(request.error);
});

/// Resolves to false if storage is blocked, as in some private windows. All operations await it.
export const isKept = open();

async function open() {
  try {
    const request = indexedDB.open("chats", 1);
    request.onupgradeneeded = () => {
      for (const table of tables) request.result.createObjectStore(table, { keyPath: "id" });
      request.transaction.objectStore("messages").createIndex("chat", "chat");
    };
    database = await done(request);
    // A newer version of the page in another tab may need to change the schema.
    database.onversionchange = () => { database.close(); database = null; };
    return true;
  } catch {
    return false;
  }
}

/// Calls `heard` with the ID of any chat that another tab changes.
export function listen(heard) {
  if (others) others.onmessage = event => heard(event.data);
}

/// Writes and deletes records atomically. Throws if storage is full.
async function write(chat, { chats = [], messages = [], removed = {} }) {
  await isKept;
  const put = { chats, messages };
  if (database) {
    const change = database.transaction(tables, "readwrite");
    const end = new Promise((resolve, reject) => {
      change.oncomplete = resolve;
      change.onabort = () => reject(change.error);
    });
    for (const table of tables) {
      for (const record of put[table]) change.objectStore(table).put(record);
      for (const id of removed[table] || []) change.objectStore(table).delete(id);
    }
    await end;
  } else {
    for (const table of tables) {
      for (const record of put[table]) unkept[table].set(record.id, record);
      for (const id of removed[table] || []) unkept[table].delete(id);
    }
  }
  others?.postMessage(chat);
}

/// Writes records, at the expense of old images' originals if storage is full.
async function save(chat, records) {
  try {
    // While an image that exceeds the quota is being written, a browser refuses writes that would fit.
    await write(chat, records).catch(() => originals.inTurn(() => write(chat, records)));
  } catch (error) {
    // The extra megabyte is for the next few saves.
    if (error?.name !== "QuotaExceededError" || !await originals.evict(2 * JSON.stringify(records).length + 1e6)) throw error;
    // A browser may count deleted records against the quota for a moment longer.
    for (const delay of [0, 300, 3000]) {
      await new Promise(resolve => setTimeout(resolve, delay));
      try { return await write(chat, records); } catch { /* Still full. */ }
    }
    throw error;
  }
}

export const saveChat = chat => save(chat.id, { chats: [chat] });
export const saveMessage = message => save(message.chat, { messages: [message] });

/// All chats, newest first.
export async function chats() {
  await isKept;
  const all = database
    ? await done(database.transaction("chats").objectStore("chats").getAll()) : [...unkept.chats.values()];
  return all.sort((a, b) => b.changed - a.changed);
}

export async function messages(chat) {
  await isKept;
  if (!database) return [...unkept.messages.values()].filter(message => message.chat === chat);
  return done(database.transaction("messages").objectStore("messages").index("chat").getAll(chat));
}

/// The number of messages loaded at a time during a full scan.
const batch = 2000;

/// Calls `look` with every stored message.
export async function eachMessage(look) {
  await isKept;
  if (!database) return unkept.messages.forEach(look);
  let last = "";
  for (;;) {
    const table = database.transaction("messages").objectStore("messages");
    const messages = await done(table.getAll(IDBKeyRange.lowerBound(last, true), batch));
    messages.forEach(look);
    if (messages.length < batch) return;
    last = messages[batch - 1].id;
  }
}

/// Deletes a chat and returns the records that `restore` needs to undo that.
export async function remove(chat) {
  const kept = { chats: [chat], messages: await messages(chat.id) };
  await write(chat.id, { removed: { chats: [chat.id], messages: kept.messages.map(({ id }) => id) } });
  return { ...kept, images: await originals.remove(chat.id) };
}

export async function restore(kept) {
  await write(kept.chats[0]?.id, kept);
  await originals.save(kept.images || []);
}
