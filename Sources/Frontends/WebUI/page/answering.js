// Gets one answer, whatever happens to the connection and to the computers that work on it.

import { chunks } from "./gateway.js";
import { request } from "./conversation.js";
import { nextChange } from "./mesh.js";

/// The answers on their way in this tab, by id.
export const running = new Map();

export class Answering {
  /// `findPath` gives the messages that the model reads. `changed` is called when the answer has grown, or waits for
  /// something else.
  constructor(answer, findPath, changed) {
    this.answer = answer;
    this.findPath = findPath;
    this.changed = changed;
    /// `asking` until a chain of computers is found, `reading` until the first word, `writing`, and `waiting`.
    this.phase = "asking";
    /// Why it waits.
    this.obstacle = null;
    this.stopper = new AbortController();
  }

  stop() { this.stopper.abort(); }

  /// Ends when the answer does. Throws only what asking again can't mend.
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

  /// Reads the stream from its beginning. An answer that broke off before comes again, the same to the letter; until
  /// it is as long as what is there, that stays.
  async read(signal) {
    const { answer } = this, before = { text: answer.text, thoughts: answer.thoughts };
    let content = "", reasoning = "";
    this.phase = "asking";
    const path = await this.findPath(signal);
    for await (const chunk of chunks(request(answer, path), signal)) {
      if (this.phase !== "writing") this.phase = "reading";
      if (chunk.seed) answer.seed = chunk.seed;
      if (chunk.mended) answer.isMended = true;
      if (chunk.usage) answer.tokens = chunk.usage.completion_tokens;
      const choice = chunk.choices?.[0];
      if (choice?.finish_reason) answer.reason = choice.finish_reason;
      content += choice?.delta?.content || "";
      reasoning += choice?.delta?.reasoning_content || "";
      const { text, thoughts } = parted(content, reasoning);
      if (text || thoughts) this.phase = "writing";
      answer.text = before.text.startsWith(text) ? before.text : text;
      answer.thoughts = before.thoughts.startsWith(thoughts) ? before.thoughts : thoughts;
      this.caughtUp = Math.min(1, (text.length + thoughts.length) / (before.text.length + before.thoughts.length || 1));
      this.changed();
    }
    ({ text: answer.text, thoughts: answer.thoughts } = parted(content, reasoning));
  }
}

/// The server tells thoughts apart where it knows the model's marks; these are the usual ones.
function parted(content, reasoning) {
  const marked = !reasoning && /^\s*<think>/.test(content)
    && content.match(/^\s*<think>([^]*?)(?:<\/think>\s*([^]*)|$)$/);
  return marked ? { thoughts: marked[1].trim(), text: marked[2] || "" } : { thoughts: reasoning, text: content };
}
