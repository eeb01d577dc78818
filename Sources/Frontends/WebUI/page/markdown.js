// Renders model output as DOM nodes. Each markdown-it token is converted directly, so output is
// never parsed as HTML. The libraries for syntax highlighting and math load on demand.

import { copyButton, make } from "./nodes.js";
import "./markdown-it.js";

const reader = window.markdownit({ html: false, linkify: true });
// Require a scheme, or `main.py` would become a link to a Paraguayan domain.
reader.linkify.set({ fuzzyLink: false });
// Links are validated when their nodes are created.
reader.validateLink = () => true;
addFormulas(reader);

/// Loads a library once. Returns nothing until it has loaded, then calls `then`.
const libraries = {};
function library(file, name, then) {
  libraries[file] ||= import(`./${file}`);
  if (!window[name]) libraries[file].then(then, () => { /* Without it the text stays plain. */ });
  return window[name];
}

// Formulas

/// `$a$`, `$$a$$`, `\(a\)` and `\[a\]`.
function addFormulas(reader) {
  const marks = [["$$", "$$"], ["\\[", "\\]"], ["\\(", "\\)"], ["$", "$"]];
  const push = (state, text, isBlock) => {
    const token = state.push("formula", "", 0);
    token.content = text.trim();
    token.block = isBlock;
    return token;
  };
  reader.inline.ruler.before("escape", "formula", (state, isSilent) => {
    const mark = marks.find(([begin]) => state.src.startsWith(begin, state.pos));
    if (!mark) return false;
    const [begin, end] = mark, from = state.pos + begin.length, to = state.src.indexOf(end, from);
    if (to <= from || to > state.posMax - end.length) return false;
    const text = state.src.slice(from, to);
    // A single dollar sign is a price if a space follows it, or if a digit follows the next one.
    if (begin === "$" && (/^\s|\s$|\n/.test(text) || /\d/.test(state.src[to + 1] || ""))) return false;
    if (!isSilent) push(state, text, begin === "$$" || begin === "\\[");
    state.pos = to + end.length;
    return true;
  });
  // The lines of a display formula may look like a list or a heading.
  reader.block.ruler.before("fence", "formula", (state, start, end, isSilent) => {
    const line = number => state.src.slice(state.bMarks[number] + state.tShift[number], state.eMarks[number]);
    const mark = marks.slice(0, 2).find(([begin]) => line(start).startsWith(begin));
    if (!mark) return false;
    let text = line(start).slice(2), last = start;
    while (!text.includes(mark[1]) && ++last < end) text += "\n" + line(last);
    const [content, rest] = text.split(mark[1]);
    // While streaming, the closing delimiter may still arrive.
    if (rest === undefined ? !state.env.isGrowing : rest.trim()) return false;
    if (isSilent) return true;
    push(state, content, true).map = [start, last + 1];
    state.line = last + 1;
    return true;
  }, { alt: ["paragraph", "reference", "blockquote", "list"] });
}

function formula({ content, block }) {
  const node = make(block ? "div" : "span", "formula");
  node.dir = "ltr";
  const draw = () => {
    const katex = library("katex.js", "katex", draw);
    node.textContent = content;
    // MathML needs no extra fonts or styles.
    try { katex?.render(content, node, { output: "mathml", displayMode: block }); } catch { node.textContent = content; }
  };
  draw();
  return node;
}

// Code

/// Parses highlight.js's HTML, which has only spans with a class and a few entities.
function colours(html) {
  const root = document.createDocumentFragment(), signs = { lt: "<", gt: ">", quot: '"', "#x27": "'", amp: "&" };
  let open = root;
  for (const part of html.split(/(<span class="[^"]*">|<\/span>)/)) {
    if (part === "</span>") open = open.parentNode || root;
    else if (part.startsWith("<span")) {
      const span = make("span", part.slice(13, -2));
      open.append(span);
      open = span;
    } else open.append(part.replace(/&(lt|gt|quot|#x27|amp);/g, (_, sign) => signs[sign]));
  }
  return root;
}

const colouredCharacters = 50000;

function codeBlock({ content, info }) {
  const text = content.replace(/\n$/, ""), language = (info || "").trim().split(/\s+/)[0];
  const code = make("code"), pre = make("pre", "", code);
  const draw = () => {
    const isShort = text.length <= colouredCharacters;
    const highlighter = language && isShort ? library("highlight.js", "hljs", draw) : null;
    if (highlighter?.getLanguage(language)) {
      code.replaceChildren(colours(highlighter.highlight(language, text, true).value));
    } else code.textContent = text;
  };
  draw();
  pre.tabIndex = 0;
  const node = make("div", "block", make("div", "bar", make("span", "", language || "text"),
    copyButton(() => node.pre.textContent, "Copy code")), pre);
  return Object.assign(node, { dir: "ltr", pre, language });
}

// Tokens to nodes

function link(target, content, title) {
  const isWeb = /^(https?:\/\/|mailto:)/i.test(target);
  const node = make(isWeb ? "a" : "span", "", ...content);
  if (isWeb) {
    node.href = target;
    node.target = "_blank";
    node.rel = "noopener noreferrer";
  }
  node.title = title || target;
  return node;
}

/// Renderers for tokens without children.
const leaves = {
  text: token => token.content,
  // Models intend their line breaks.
  softbreak: () => make("br"),
  hardbreak: () => make("br"),
  hr: () => make("hr"),
  code_inline: token => { const code = make("code", "", token.content); code.dir = "ltr"; return code; },
  fence: codeBlock,
  code_block: codeBlock,
  formula,
  // Loading the image would reveal the reader to its server.
  image: token => link(token.attrGet("src"), [`Image: ${token.content || token.attrGet("src")}`]),
};

function opened(token) {
  if (token.type === "link_open") return link(token.attrGet("href"), [], token.attrGet("title"));
  // A response's headings rank below the page's own.
  const level = token.type === "heading_open" ? +token.tag[1] : 0;
  const node = make(level ? `h${Math.min(6, level + 2)}` : token.tag, level ? `title${level}` : "");
  if (token.attrGet("start")) node.start = token.attrGet("start");
  const align = token.attrGet("style")?.match(/text-align:(\w+)/);
  if (align) node.style.textAlign = align[1];
  return node;
}

/// Renders `[ ]` and `[x]` at the start of a list item as a checkbox.
function markTask(node) {
  const first = node.closest("li")?.contains(node) && node.firstChild;
  const match = first?.nodeType === Node.TEXT_NODE && first.data.match(/^\[([ xX])\]\s+/);
  if (!match) return;
  first.data = first.data.slice(match[0].length);
  const isDone = match[1] !== " ", box = make("span", isDone ? "task done" : "task");
  box.setAttribute("role", "img");
  box.setAttribute("aria-label", isDone ? "Done" : "Not done");
  node.prepend(box);
  node.closest("li").classList.add("has-task");
}

/// Turns `<br>` in a table cell's text into line breaks, which Markdown has no way to write there.
const withBreaks = text => text.split(/<br\s*\/?>/i).flatMap((part, index) => index ? [make("br"), part] : [part]);

function build(tokens, into) {
  const open = [into];
  for (const token of tokens) {
    const top = open[open.length - 1];
    if (token.type === "inline") {
      build(token.children, top);
      markTask(top);
    } else if (token.nesting === 1) {
      // A tight list's paragraphs are hidden, so their text goes directly in the item.
      const node = token.hidden ? top : opened(token);
      if (!token.hidden) top.append(node);
      open.push(node);
    } else if (token.nesting === -1) open.pop();
    else if (token.type === "text" && into.matches?.("td, th")) top.append(...withBreaks(token.content));
    else top.append(leaves[token.type]?.(token) ?? token.content);
  }
  return into;
}

/// Groups tokens into top-level blocks, each with its first line number.
function blocks(tokens) {
  const result = [];
  for (const token of tokens) {
    if (token.level === 0 && token.nesting !== -1) result.push({ line: token.map?.[0] ?? 0, tokens: [] });
    result[result.length - 1].tokens.push(token);
  }
  return result;
}

/// Renders streaming Markdown incrementally. Only the last block can change, so earlier ones keep
/// their selection, and updates cost the same for long and short responses.
export class Writing {
  constructor(into) {
    this.into = into;
    this.text = "";
    /// The start of the last block, as a text offset and as a node index.
    this.from = 0;
    this.count = 0;
  }

  write(text, isWhole) {
    // Link definitions may come after their uses.
    const hasAddresses = isWhole && /^ {0,3}\[[^\]]+\]:/m.test(text);
    if (hasAddresses || !text.startsWith(this.text.slice(0, this.from))) this.from = this.count = 0;
    this.text = text;
    const rest = text.slice(this.from), parts = blocks(reader.parse(rest, { isGrowing: !isWhole }));
    parts.forEach((part, index) => this.place(this.count + index, this.node(part)));
    while (this.into.children.length > this.count + parts.length) this.into.lastElementChild.remove();
    const last = parts.length > 1 ? offset(rest, parts[parts.length - 1].line) : 0;
    // An incomplete line may still join the previous block: `2` can become `2.`
    if (last && rest.includes("\n", last)) {
      this.count += parts.length - 1;
      this.from += last;
    }
  }

  node(part) {
    const node = build(part.tokens, document.createDocumentFragment()).firstElementChild || make("p");
    if (!node.dir) node.dir = "auto";
    if (node.tagName !== "TABLE") return node;
    const frame = make("div", "table", node);
    frame.tabIndex = 0;
    return frame;
  }

  place(index, node) {
    const old = this.into.children[index];
    if (old?.isEqualNode(node)) return;
    // A growing code block keeps its horizontal scroll position.
    if (old?.pre && node.pre && old.language === node.language) old.pre.replaceChildren(node.pre.firstChild);
    else if (old) old.replaceWith(node);
    else this.into.append(node);
  }
}

function offset(text, line) {
  let place = 0;
  for (; line > 0; line--) place = text.indexOf("\n", place) + 1;
  return place;
}
