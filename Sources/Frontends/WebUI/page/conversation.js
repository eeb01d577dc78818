// A chat as a tree of messages, in which edits and regenerated responses are siblings of the
// original. The UI shows the path from the root to one leaf.

import { recall, remember } from "./remember.js";

export function newID() {
  return Array.from(crypto.getRandomValues(new Uint8Array(12)), byte => byte.toString(16).padStart(2, "0")).join("");
}

/// This tab's ID, which survives a reload.
export const thisTab = recall("tab", "sessionStorage") || newID();
remember("tab", thisTab, "sessionStorage");

const inOrder = (one, other) => one.time - other.time || (one.id < other.id ? -1 : 1);

export class Conversation {
  constructor(chat, messages = []) {
    this.chat = chat;
    this.messages = new Map(messages.map(message => [message.id, message]));
  }

  /// The selected leaf, or the latest message if that is missing.
  get leaf() {
    return this.messages.get(this.chat.leaf) || [...this.messages.values()].sort(inOrder).at(-1) || null;
  }

  /// The messages from the root to `end`.
  path(end = this.leaf) {
    const path = [];
    for (let message = end; message && !path.includes(message); message = this.messages.get(message.parent)) {
      path.push(message);
    }
    return path.reverse();
  }

  children(id) {
    return [...this.messages.values()].filter(({ parent }) => parent === id).sort(inOrder);
  }

  /// The message and its siblings, oldest first.
  versions(message) { return this.children(message.parent); }

  add(message) {
    this.messages.set(message.id, message);
    this.chat.leaf = message.id;
    return message;
  }

  /// Selects the path through `message`, following the latest child at each step.
  show(message) {
    const seen = new Set();
    for (let next = message; next && !seen.has(next); next = this.children(next.id).at(-1)) {
      seen.add(next);
      this.chat.leaf = next.id;
    }
  }
}

export const newChat = () =>
  ({ id: newID(), title: "", isNamed: false, made: Date.now(), changed: Date.now(), leaf: null, forgets: false });

export const newQuestion = (chat, parent, text, files, images = []) =>
  ({ id: newID(), chat: chat.id, parent, role: "user", time: Date.now(), text, files, images });

/// `settings` holds the user's `system`, `temperature` and `length`. The seed is chosen here, so
/// that an interrupted response can be regenerated identically.
export function newAnswer(question, model, settings, seed) {
  const drawn = String(crypto.getRandomValues(new Uint32Array(1))[0]);
  return {
    id: newID(), chat: question.chat, parent: question.id, role: "assistant",
    time: Math.max(Date.now(), question.time + 1), text: "", thoughts: "",
    model, settings, seed: seed || drawn, state: "running", tab: thisTab,
  };
}

/// A chat's title: the first words of its first message.
export function titleOf(question) {
  const words = question.text.trim().split("\n")[0] || question.files[0]?.name || question.images[0]?.name || "";
  return words.length > 60 ? words.slice(0, 60).replace(/\s+\S*$/, "") + "…" : words;
}

/// A message's text for the model. Files come first, each in a code fence longer than any it
/// contains.
function content(message) {
  const files = (message.files || []).map(({ name, text }) => {
    const longest = Math.max(2, ...(text.match(/`{3,}/g) || []).map(({ length }) => length));
    const fence = "`".repeat(longest + 1);
    return `${name}:\n${fence}\n${text}\n${fence}\n\n`;
  });
  return files.join("") + message.text;
}

const openAIImage = url => ({ type: "image_url", image_url: { url } });

/// A message from `withOriginals` as the API takes it. Its images come before its text.
export function asSent(message, imagePart = openAIImage) {
  const text = content(message), parts = message.images.map(({ url }) => imagePart(url));
  return { role: message.role, content: !parts.length ? text : text ? [...parts, { type: "text", text }] : parts };
}

/// The request body for a response to `path`, which ends with a user message.
export function request(answer, path) {
  // Empty responses would only confuse the model.
  const messages = path.filter(message => message.role === "user" || message.text).map(message => asSent(message));
  const { system, temperature, length } = answer.settings;
  if (system) messages.unshift({ role: "system", content: system });
  const body = { model: answer.model, messages, stream: true, stream_options: { include_usage: true } };
  if (temperature != null) body.temperature = temperature;
  if (length) body.max_tokens = length;
  // A seed may exceed the precision of JavaScript numbers.
  return `${JSON.stringify(body).slice(0, -1)},"seed":${answer.seed}}`;
}

export function asMarkdown(conversation) {
  const parts = conversation.path().map(message => {
    const files = [...message.images || [], ...message.files || []].map(({ name }) => `*${name}*\n\n`).join("");
    return `## ${message.role === "user" ? "You" : message.model || "Assistant"}\n\n${files}${message.text}\n`;
  });
  return `# ${conversation.chat.title || "Chat"}\n\n${parts.join("\n")}`;
}
