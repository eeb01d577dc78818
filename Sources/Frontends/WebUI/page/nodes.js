// DOM helpers. They never parse HTML, so text from models, files and users stays text.

export const $ = id => document.getElementById(id);

export function make(tag, className, ...content) {
  const node = document.createElement(tag);
  if (className) node.className = className;
  node.append(...content.filter(part => part != null));
  return node;
}

/// Gives a node the identity by which `patch` finds it among its siblings.
export function keyed(key, node) {
  node.dataset.key = key;
  return node;
}

/// Like `replaceChildren`, but updates the existing nodes that have the same tag and key. They keep
/// the focus, a selection, and a click that has begun.
export function patch(parent, ...content) {
  const unused = [...parent.childNodes];
  const nodes = [...make("div", "", ...content).childNodes].map(node => {
    const index = unused.findIndex(old => old.nodeName === node.nodeName && old.dataset?.key === node.dataset?.key);
    return index < 0 ? node : update(unused.splice(index, 1)[0], node);
  });
  for (const old of unused) old.remove();
  nodes.forEach((node, index) => {
    if (parent.childNodes[index] !== node) parent.insertBefore(node, parent.childNodes[index] || null);
  });
}

function update(old, node) {
  if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  if (old instanceof Text) return old;
  for (const name of [...old.getAttributeNames(), ...node.getAttributeNames()]) {
    const value = node.getAttribute(name);
    // Only the user opens and closes details.
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    // The content security policy forbids setting this attribute directly.
    else if (name === "style") old.style.cssText = value;
    else old.setAttribute(name, value);
  }
  old.onclick = node.onclick;
  patch(old, ...node.childNodes);
  return old;
}

/// One of the SVG symbols at the end of page.html.
export function icon(name) {
  const space = "http://www.w3.org/2000/svg";
  const drawing = document.createElementNS(space, "svg"), use = document.createElementNS(space, "use");
  drawing.setAttribute("aria-hidden", "true");
  use.setAttribute("href", `#icon-${name}`);
  drawing.append(use);
  return drawing;
}

export function button(label, action, className = "quiet") {
  const node = make("button", className, label);
  node.type = "button";
  node.onclick = action;
  return node;
}

/// A button in a list. Screen readers also hear the `subject` of its row.
export const pill = (label, subject, action) => Object.assign(button(label, action, "pill"), { ariaLabel: `${label}: ${subject}` });

/// A line of secondary text, or null if there is no text.
export const remark = text => text ? make("p", "hush", text) : null;

/// The state of a computer or a model, after a dot whose color depends on it.
export function stateLabel(state) {
  const node = make("p", "state", capitalized(state));
  node.dataset.state = state;
  return node;
}

/// An icon button, with a label for screen readers and the tooltip.
export function iconButton(name, label, action) {
  const node = button(icon(name), action, "icon");
  node.title = label;
  node.setAttribute("aria-label", label);
  return node;
}

/// Isolates a name's text direction, so that it can't reorder the words around it (Unicode UAX #9).
/// No character below U+0590 is right-to-left.
export const isolated = name =>
  /[^\0-\u058f]/.test(name) ? `\u2068${name.replace(/[\u202a-\u202e\u2066-\u2069]/g, "")}\u2069` : name;

export const capitalized = text => text.charAt(0).toUpperCase() + text.slice(1);

/// Names as a list in a sentence.
export const listOf = names => new Intl.ListFormat("en").format(names.map(isolated));

export const many = (count, one, more = one + "s") =>
  `${count.toLocaleString("en")} ${count === 1 ? one : more}`;

export function size(bytes) {
  const gigabytes = bytes / 1e9;
  if (gigabytes >= 1) return `${gigabytes.toFixed(gigabytes < 10 ? 1 : 0)} GB`;
  return bytes >= 1e6 ? `${Math.round(bytes / 1e6)} MB` : `${Math.max(1, Math.round(bytes / 1e3))} kB`;
}

/// A bar above a count of bytes. `label` names it for screen readers.
export function gauge(label, bytes, totalBytes) {
  const bar = Object.assign(make("progress"), { value: totalBytes ? bytes / totalBytes : 0, ariaLabel: label });
  return make("div", "gauge", bar, totalBytes ? make("span", "hush", `${bytes && size(bytes)} of ${size(totalBytes)}`) : null);
}

/// Announces text to screen readers.
export const tell = text => { $("told").textContent = text; };

/// Shows a temporary message with an optional action.
export function toast(text, label, action) {
  const note = make("div", "note", make("span", "", text));
  const end = () => { clearTimeout(timer); note.remove(); };
  if (label) note.append(button(label, () => { end(); action(); }, "plain"));
  note.append(iconButton("close", "Dismiss", end));
  const timer = setTimeout(end, Math.max(label ? 15000 : 6000, 80 * text.length));
  $("notes").replaceChildren(note);
  return note;
}

/// Copies text, with a fallback because the Clipboard API only works on localhost and over HTTPS.
export async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    const focused = document.activeElement, field = make("textarea", "unseen");
    field.value = text;
    document.body.append(field);
    field.select();
    const isCopied = document.execCommand("copy");
    field.remove();
    focused?.focus({ preventScroll: true });
    return isCopied;
  }
}

/// A button that copies the result of `text` and shows a confirmation.
export function copyButton(text, label = "Copy") {
  return iconButton("copy", label, async ({ currentTarget: node }) => {
    const isCopied = await copy(text());
    node.replaceChildren(icon(isCopied ? "check" : "close"));
    tell(isCopied ? "Copied" : "The browser blocked copying");
    setTimeout(() => node.replaceChildren(icon("copy")), 2000);
  });
}

/// A shell command with a button that copies it.
export const command = text => make("div", "command", make("code", "", text), copyButton(() => text, `Copy ${text}`));

/// Offers text as a file download.
export function save(name, type, text) {
  const link = make("a");
  link.href = URL.createObjectURL(new Blob([text], { type }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}

/// Asks before an `action` that can't be undone.
export function askToConfirm(title, text, verb, action) {
  $("delete-title").textContent = title;
  $("delete-text").textContent = text;
  $("delete-confirm").textContent = verb;
  $("delete-confirm").onclick = () => { $("delete").close(); action(); };
  $("delete").showModal();
}
