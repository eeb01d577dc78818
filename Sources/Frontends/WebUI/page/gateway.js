// The API client for the server that served this page.

import { recall, remember } from "./remember.js";

let key = recall("key") || recall("key", "sessionStorage");
export const hasKey = () => !!key;

let ownerToken = "";
/// Sets the owner token, which stands in for the API key if the server has only customers' keys.
export function useOwnerToken(text) { ownerToken = text; }

export function useKey(text, isKept) {
  key = text;
  remember("key", key, "sessionStorage");
  remember("key", isKept ? key : "");
  remember("key-source", "typed");
}

/// Takes the key that `bored page --share` puts in the URL, and removes it from the address bar.
export function takeKey() {
  if (!location.hash.startsWith("#key=")) return;
  const text = new URLSearchParams(location.hash.slice(1).replaceAll("+", "%2B")).get("key");
  history.replaceState(null, "", location.pathname + location.search);
  // A key that no header can carry would fail every request.
  if (!/^[ -~]+$/.test(text)) return;
  useKey(text, true);
  remember("key-source", "link");
}

const withdrawn = "This device's key no longer works. For a new code to scan, run this on the computer that shared "
  + "the page:\nbored page --share";

/// A failed request, with the server's error message.
export class Refusal extends Error {
  constructor(message, { status = 0, code = null, seconds = 0 } = {}) {
    super(message);
    this.status = status;
    this.code = code;
    /// The delay from `Retry-After`.
    this.seconds = seconds;
  }

  /// Whether the error is transient, so that a retry may succeed.
  get isPassing() { return [0, 429, 502, 503, 504].includes(this.status) && this.code !== "insufficient_quota"; }
  /// Whether the request has too many bytes, as opposed to too many tokens.
  get isTooLarge() { return this.status === 413; }
  get isTooLong() { return this.code === "context_length_exceeded" || this.isTooLarge; }
}

export async function call(path, options = {}) {
  const headers = { ...options.headers };
  if (key) headers.Authorization = `Bearer ${key}`;
  const owner = ownerToken || recall("owner");
  if (owner) headers["X-Owner-Token"] ||= owner;
  let reply;
  try { reply = await fetch(path, { ...options, headers }); } catch (error) {
    if (error.name === "AbortError") throw error;
    throw new Refusal("The server is not responding.");
  }
  if (reply.ok) return reply;
  if (reply.status === 401 && recall("key-source") === "link") throw new Refusal(withdrawn, { status: 401 });
  const text = await reply.text().catch(() => "");
  const seconds = +reply.headers.get("Retry-After") || 0;
  let error;
  try { error = JSON.parse(text).error; } catch { /* A proxy's page, for instance. */ }
  throw new Refusal(error?.message || `The server returned ${reply.status} ${reply.statusText}.`,
    { status: reply.status, code: error?.code, seconds });
}

/// The server's limit on a request's body.
export const largestBody = 64 * 1024 * 1024;

function post(path, text, signal) {
  // A browser reports an upload that the server cuts off as a lost connection, which is retried.
  if (text.length > largestBody / 3 && new Blob([text]).size > largestBody) {
    throw new Refusal("The request is too large.", { status: 413 });
  }
  return call(path, { method: "POST", headers: { "Content-Type": "application/json" }, body: text, signal });
}

/// Streams a response's chunks. `body` is a string, because a seed may exceed the precision of
/// JavaScript numbers. Progress arrives as chunks that have only `encoding` or `status`.
export async function* chunks(body, signal) {
  const reply = await post("v1/chat/completions", body, signal);
  const reader = reply.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { value, done } = await reader.read().catch(error => {
      throw error.name === "AbortError" ? error : new Refusal("The connection was lost.");
    });
    if (done) throw new Refusal("The response was interrupted.");
    const lines = (rest + value).split(/\r?\n/);
    rest = lines.pop();
    for (const line of lines) {
      const comment = line.match(/^: (encoding|status) \{/)?.[1];
      if (comment) yield { [comment]: JSON.parse(line.slice(line.indexOf("{"))) };
      if (!line.startsWith("data:")) continue;
      const data = line.slice(5).trim();
      if (data === "[DONE]") return;
      const chunk = JSON.parse(data);
      if (chunk.error) {
        // The status has already been sent, so only the error type shows whether it is transient.
        const isOurs = chunk.error.type === "invalid_request_error";
        throw new Refusal(chunk.error.message, { status: isOurs ? 400 : 503, code: chunk.error.code });
      }
      const seed = data.match(/"seed":\s*(\d+)/);
      if (seed) chunk.seed = seed[1];
      yield chunk;
    }
  }
}

/// Counts the prompt tokens of these messages.
export async function countTokens(model, messages, signal) {
  const reply = await post("v1/messages/count_tokens", JSON.stringify({ model, messages }), signal);
  return (await reply.json()).input_tokens;
}
