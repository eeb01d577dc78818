// Stores the original files of attached images as records of `id`, `chat`, `time` and `url`. They
// have a database of their own, so that searching the chats never loads them, and so that a file
// that exceeds the storage quota doesn't take its message with it.

import { toast } from "./nodes.js";

/// The records that are not in the database, by ID. They last as long as the tab.
const unkept = new Map();

/// Resolves to the database, or to null if storage is blocked.
const opened = new Promise(resolve => {
  const request = indexedDB.open("images", 1);
  request.onupgradeneeded = () => {
    const table = request.result.createObjectStore("originals", { keyPath: "id" });
    for (const index of ["chat", "time"]) table.createIndex(index, index);
  };
  request.onerror = () => resolve(null);
  request.onsuccess = () => {
    request.result.onversionchange = () => request.result.close();
    resolve(request.result);
  };
}).catch(() => null);

/// Runs `use` in a transaction, and returns the result of the request that it returns.
async function transact(mode, use) {
  const change = (await opened).transaction("originals", mode), request = use(change.objectStore("originals"));
  await new Promise((resolve, reject) => {
    change.oncomplete = resolve;
    change.onabort = () => reject(change.error);
  });
  return request.result;
}

/// Resolves to undefined if storage is blocked or fails.
const read = use => transact("readonly", use).catch(() => undefined);

/// Makes records available to this tab at once. `save` then writes them.
export function hold(records) {
  for (const record of records) unkept.set(record.id, record);
}

let lastTurn = Promise.resolve();

/// Runs `write` while this tab is writing no image.
export function inTurn(write) {
  const result = lastTurn.then(write);
  lastTurn = result.catch(() => {});
  return result;
}

/// Writes records as far as the storage quota allows, and warns about the others.
export async function save(records) {
  hold(records);
  if (!await opened) return;
  for (const record of records) {
    try {
      await inTurn(() => transact("readwrite", table => table.put(record)));
      unkept.delete(record.id);
    } catch {
      toast("Browser storage is full, so only a small copy of an image is saved with its chat.");
    }
  }
}

/// An image's record, or undefined if only its preview is left.
export const find = async id => unkept.get(id) || await read(table => table.get(id));

/// The IDs of all records, oldest first.
export const ids = async () => [...new Set([...await read(table => table.index("time").getAllKeys()) || [], ...unkept.keys()])];

/// Deletes a chat's records and returns them.
export async function remove(chat) {
  const stored = await read(table => table.index("chat").getAll(chat)) || [];
  const held = [...unkept.values()].filter(record => record.chat === chat);
  for (const { id } of held) unkept.delete(id);
  for (const { id } of stored) await transact("readwrite", table => table.delete(id));
  return [...stored, ...held];
}

/// Makes room for text by moving the oldest records from the database to this tab's memory. Returns
/// whether there were any.
export async function evict(byteCount) {
  let freed = 0;
  for (const id of await read(table => table.index("time").getAllKeys()) || []) {
    if (freed >= byteCount) break;
    const record = await find(id);
    if (!record) continue;
    hold([record]);
    await transact("readwrite", table => table.delete(id));
    freed += record.url.length;
  }
  if (freed) toast("Browser storage is full, so only small copies of your oldest images stay saved. “Export all” now to keep the originals.");
  return freed > 0;
}

/// Copies messages, adding each image's `url`: the original file, or the preview if that is gone.
export const withOriginals = messages => Promise.all(messages.map(async message => {
  const images = (message.images || []).map(async image => ({ ...image, url: (await find(image.id))?.url || image.preview }));
  return { ...message, images: await Promise.all(images) };
}));
