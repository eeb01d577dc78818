// Nodes of the page, made without HTML: what models, files and people write stays text.

export const $ = id => document.getElementById(id);

export function make(tag, className, ...content) {
  const node = document.createElement(tag);
  if (className) node.className = className;
  node.append(...content.filter(part => part != null));
  return node;
}

/// One of the drawings at the end of page.html.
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

/// A button that is only a drawing; its name is read out, and shown where the pointer rests.
export function iconButton(name, label, action) {
  const node = button(icon(name), action, "icon");
  node.title = label;
  node.setAttribute("aria-label", label);
  return node;
}

export const many = (count, one, more = one + "s") =>
  `${count.toLocaleString("en")} ${count === 1 ? one : more}`;

export function size(bytes) {
  const gigabytes = bytes / 1e9;
  if (gigabytes >= 1) return `${gigabytes.toFixed(gigabytes < 10 ? 1 : 0)} GB`;
  return bytes >= 1e6 ? `${Math.round(bytes / 1e6)} MB` : `${Math.max(1, Math.round(bytes / 1e3))} kB`;
}

/// Says something to those who listen to the page.
export const tell = text => { $("told").textContent = text; };

/// Shows a sentence for a while, and what can be done about it.
export function toast(text, label, action) {
  const note = make("div", "note", make("span", "", text));
  const end = () => { clearTimeout(timer); note.remove(); };
  if (label) note.append(button(label, () => { end(); action(); }, "plain"));
  note.append(iconButton("close", "Dismiss", end));
  const timer = setTimeout(end, label ? 15000 : 6000);
  $("notes").replaceChildren(note);
  return note;
}

/// The browser's own way to the clipboard works at this computer and over https only.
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

/// A button that copies what `text` gives, and says so.
export function copyButton(text, label = "Copy") {
  const node = iconButton("copy", label, async () => {
    const isCopied = await copy(text());
    node.replaceChildren(icon(isCopied ? "check" : "close"));
    tell(isCopied ? "Copied" : "The browser blocked copying");
    setTimeout(() => node.replaceChildren(icon("copy")), 2000);
  });
  return node;
}

/// Gives a text to the person as a file.
export function save(name, type, text) {
  const link = make("a");
  link.href = URL.createObjectURL(new Blob([text], { type }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}
