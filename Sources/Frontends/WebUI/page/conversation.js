// A chat as a tree of messages: an edited question stands beside the old one, and another answer beside the first.
// What is shown is the way from the first message to one leaf.

import { recall, remember } from "./remember.js";

export function newID() {
  return Array.from(crypto.getRandomValues(new Uint8Array(12)), byte => byte.toString(16).padStart(2, "0")).join("");
}

/// A name for this tab, which it keeps when it is reloaded.
export const thisTab = recall("tab", "sessionStorage") || newID();
remember("tab", thisTab, "sessionStorage");

const inOrder = (one, other) => one.time - other.time || (one.id < other.id ? -1 : 1);

export class Conversation {
  constructor(chat, messages = []) {
    this.chat = chat;
    this.messages = new Map(messages.map(message => [message.id, message]));
  }

  /// The latest leaf where the one that was shown isn't there.
  get leaf() {
    return this.messages.get(this.chat.leaf) || [...this.messages.values()].sort(inOrder).at(-1) || null;
  }

  /// From the first message to this one; by default to the leaf.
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

  /// The message and those that stand in its place, the earliest first.
  versions(message) { return this.children(message.parent); }

  add(message) {
    this.messages.set(message.id, message);
    this.chat.leaf = message.id;
    return message;
  }

  /// Shows the way through this message, and on to the latest that follows.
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

export const newQuestion = (chat, parent, text, files) =>
  ({ id: newID(), chat: chat.id, parent, role: "user", time: Date.now(), text, files });

/// `settings` are what the person chose: `system`, `temperature`, `length`. The seed is drawn here, so that an answer
/// that breaks off can be asked for again: the same question with the same seed has the same answer.
export function newAnswer(question, model, settings, seed) {
  const drawn = String(crypto.getRandomValues(new Uint32Array(1))[0]);
  return {
    id: newID(), chat: question.chat, parent: question.id, role: "assistant",
    time: Math.max(Date.now(), question.time + 1), text: "", thoughts: "",
    model, settings, seed: seed || drawn, state: "running", tab: thisTab,
  };
}

/// The first words of a question name its chat.
export function titleOf(question) {
  const words = question.text.trim().split("\n")[0] || question.files[0]?.name || "";
  return words.length > 60 ? words.slice(0, 60).replace(/\s+\S*$/, "") + "…" : words;
}

/// A message as the model reads it: the files first, each between fences that it doesn't have itself.
function content(message) {
  const files = (message.files || []).map(({ name, text }) => {
    const longest = Math.max(2, ...(text.match(/`{3,}/g) || []).map(({ length }) => length));
    const fence = "`".repeat(longest + 1);
    return `${name}:\n${fence}\n${text}\n${fence}\n\n`;
  });
  return files.join("") + message.text;
}

export const asSent = message => ({ role: message.role, content: content(message) });

/// What the server is asked for an answer to this path, which ends with a question.
export function request(answer, path) {
  // An answer that gave nothing would only confuse the model.
  const messages = path.filter(message => message.role === "user" || message.text).map(asSent);
  const { system, temperature, length } = answer.settings;
  if (system) messages.unshift({ role: "system", content: system });
  const body = { model: answer.model, messages, stream: true, stream_options: { include_usage: true } };
  if (temperature != null) body.temperature = temperature;
  if (length) body.max_tokens = length;
  // A seed may have more digits than numbers have here.
  return `${JSON.stringify(body).slice(0, -1)},"seed":${answer.seed}}`;
}

export function asMarkdown(conversation) {
  const parts = conversation.path().map(message => {
    const files = (message.files || []).map(({ name }) => `*${name}*\n\n`).join("");
    return `## ${message.role === "user" ? "You" : message.model || "Assistant"}\n\n${files}${message.text}\n`;
  });
  return `# ${conversation.chat.title || "Chat"}\n\n${parts.join("\n")}`;
}
