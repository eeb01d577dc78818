// How much of a chat a model can read at once.

import { asSent } from "./conversation.js";
import { countTokens } from "./gateway.js";

/// Tokens that a question and what was before it may have, so that an answer has room.
export const roomOf = model => model?.context_length
  ? model.context_length - Math.min(1024, Math.floor(model.context_length / 4)) : Infinity;

/// No vocabulary has tokens that are longer on average, so more characters never fit.
const charactersPerToken = 16;

const systemOf = settings => settings.system ? [{ role: "system", content: settings.system }] : [];

/// The question of the path from which on all fits; null where even the last one is too long. More goes than has to
/// now, so that not each question makes the model read all anew.
export async function firstThatFits(path, answer, room) {
  const questions = path.filter(({ role }) => role === "user");
  const fits = async (index, share) => {
    const rest = path.slice(path.indexOf(questions[index])).filter(({ role, text }) => role === "user" || text);
    return await countTokens(answer.model, [...systemOf(answer.settings), ...rest.map(asSent)]) <= room * share;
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

/// How many tokens a text has, about so where it is far too long.
export async function lengthOf(text, model) {
  const part = text.slice(0, model.context_length * charactersPerToken);
  const count = await countTokens(model.id, [{ role: "user", content: part }]);
  return part.length < text.length ? Math.round(count * text.length / part.length) : count;
}

/// The longest beginning of a text that has no more than these tokens, or nearly so.
export async function beginningOf(text, model, room) {
  let part = text.slice(0, model.context_length * charactersPerToken);
  for (;;) {
    const count = await lengthOf(part, model);
    if (count <= room || !part) return part;
    part = part.slice(0, Math.floor(part.length * Math.min(0.95, 0.97 * room / count)));
  }
}
