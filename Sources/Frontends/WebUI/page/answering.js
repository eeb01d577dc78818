// Generates one response, retrying after connection and node failures.

import { chunks } from "./gateway.js";
import { request } from "./conversation.js";
import { nextChange } from "./mesh.js";
import { withOriginals } from "./originals.js";

/// The responses being generated in this tab, by ID.
export const running = new Map();

export class Answering {
  /// `findPath` returns the messages to send. `changed` is called when the response grows or its
  /// status changes.
  constructor(answer, findPath, changed) {
    this.answer = answer;
    this.findPath = findPath;
    this.changed = changed;
    /// One of `asking` (until a chain is found), `encoding` (images), `reading` (until the first
    /// token), `writing` and `waiting`.
    this.phase = "asking";
    /// The share of the prompt's new images that has been encoded, from 0 to 1.
    this.encoded = 0;
    /// The error that caused the wait.
    this.obstacle = null;
    /// What the server last said that the request waits for, and when.
    this.status = null;
    /// When text last arrived, in milliseconds.
    this.wroteAt = 0;
    this.stopper = new AbortController();
  }

  stop() { this.stopper.abort(); }

  /// Resolves when the response ends. Throws only errors that a retry can't fix.
  async run() {
    const { answer, stopper: { signal } } = this;
    running.set(answer.id, this);
    answer.state = "running";
    try {
      while (answer.state === "running") {
        try {
          await this.read(signal);
          answer.state = "done";
        } catch (error) {
          if (signal.aborted) answer.state = "stopped";
          else if (error.isPassing) await this.wait(error, signal);
          else throw error;
        }
      }
    } catch (error) {
      answer.state = "broken";
      throw error;
    } finally {
      running.delete(answer.id);
    }
  }

  async wait(error, signal) {
    this.phase = "waiting";
    this.obstacle = error;
    this.changed();
    await nextChange(error.seconds * 1000 || 4000, signal);
  }

  /// Reads the stream from the start. An interrupted response is regenerated identically, and the
  /// old text stays until the new text catches up.
  async read(signal) {
    const { answer } = this, before = { text: answer.text, thoughts: answer.thoughts };
    let content = "", reasoning = "", firstAt;
    this.phase = "asking";
    const path = await withOriginals(await this.findPath(signal));
    answer.sawPreview = path.some(({ images }) => images.some(({ url, preview }) => url === preview));
    for await (const chunk of chunks(request(answer, path), signal)) {
      if (chunk.status) {
        this.status = { text: chunk.status.message, at: Date.now() };
        this.changed();
        continue;
      }
      if (chunk.encoding) {
        this.encoded = chunk.encoding.share;
        this.phase = this.encoded < 1 ? "encoding" : "reading";
        this.changed();
        continue;
      }
      if (this.phase !== "writing") this.phase = "reading";
      if (chunk.seed) answer.seed = chunk.seed;
      if (chunk.mended) answer.isMended = true;
      if (chunk.unverified) answer.isUnverified = true;
      if (Array.isArray(chunk.computed_by)) answer.computers = chunk.computed_by;
      if (chunk.speculation) answer.speculation = chunk.speculation;
      if (chunk.usage) answer.tokens = chunk.usage.completion_tokens;
      const choice = chunk.choices?.[0];
      if (choice?.finish_reason) answer.reason = choice.finish_reason;
      content += choice?.delta?.content || "";
      reasoning += choice?.delta?.reasoning_content || "";
      const { text, thoughts } = parted(content, reasoning);
      if (text || thoughts) this.phase = "writing";
      if (choice?.delta?.content || choice?.delta?.reasoning_content) {
        this.wroteAt = Date.now();
        firstAt ??= this.wroteAt;
      }
      answer.text = before.text.startsWith(text) ? before.text : text;
      answer.thoughts = before.thoughts.startsWith(thoughts) ? before.thoughts : thoughts;
      this.caughtUp = Math.min(1, (text.length + thoughts.length) / (before.text.length + before.thoughts.length || 1));
      this.changed();
    }
    ({ text: answer.text, thoughts: answer.thoughts } = parted(content, reasoning));
    // A shorter stream measures the browser's buffering rather than the model.
    const seconds = (this.wroteAt - firstAt) / 1000;
    answer.speed = seconds >= 0.1 && answer.tokens > 1 ? (answer.tokens - 1) / seconds : null;
  }
}

/// Splits off `<think>` blocks, for models whose delimiters the server doesn't know.
function parted(content, reasoning) {
  const marked = !reasoning && /^\s*<think>/.test(content)
    && content.match(/^\s*<think>([^]*?)(?:<\/think>\s*([^]*)|$)$/);
  return marked ? { thoughts: marked[1].trim(), text: marked[2] || "" } : { thoughts: reasoning, text: content };
}
