// Fits a chat into a model's context.

import { asSent } from "./conversation.js";
import { countTokens } from "./gateway.js";
import { withOriginals } from "./originals.js";

/// The token budget for a prompt, leaving room for the response.
export const roomOf = model => model?.context_length
  ? model.context_length - Math.min(1024, Math.floor(model.context_length / 4)) : Infinity;

/// An upper bound on the average token length of any vocabulary. Longer texts never fit.
const charactersPerToken = 16;

const systemOf = settings => settings.system ? [{ role: "system", content: settings.system }] : [];

/// An image for the route that counts tokens, which belongs to Anthropic's API.
const anthropicImage = url => ({
  type: "image",
  source: { type: "base64", media_type: url.slice("data:".length, url.indexOf(";")), data: url.slice(url.indexOf(",") + 1) },
});

/// The earliest user message from which the rest of `path` fits, or null if even the last one is
/// too long. It drops more than necessary, so that the following messages can reuse the prefix
/// cache.
export async function firstThatFits(path, answer, room) {
  const questions = path.filter(({ role }) => role === "user");
  const fits = async (index, share) => {
    const rest = path.slice(path.indexOf(questions[index])).filter(({ role, text }) => role === "user" || text);
    const messages = (await withOriginals(rest)).map(message => asSent(message, anthropicImage));
    try {
      return await countTokens(answer.model, [...systemOf(answer.settings), ...messages]) <= room * share;
    } catch (error) {
      if (error.isTooLong) return false;
      throw error;
    }
  };
  if (await fits(0, 1)) return questions[0];
  let none = 0, some = questions.length - 1;
  if (!await fits(some, 1)) return null;
  while (some - none > 1) {
    const middle = (none + some) >> 1;
    if (await fits(middle, 0.75)) some = middle; else none = middle;
  }
  return questions[some];
}

/// Counts a text's tokens, extrapolating if it is far too long.
export async function lengthOf(text, model) {
  const part = text.slice(0, model.context_length * charactersPerToken);
  const count = await countTokens(model.id, [{ role: "user", content: part }]);
  return part.length < text.length ? Math.round(count * text.length / part.length) : count;
}

/// Approximately the longest prefix of `text` that has at most `room` tokens.
export async function beginningOf(text, model, room) {
  let part = text.slice(0, model.context_length * charactersPerToken);
  for (;;) {
    const count = await lengthOf(part, model);
    if (count <= room || !part) return part;
    part = part.slice(0, Math.floor(part.length * Math.min(0.95, 0.97 * room / count)));
  }
}
