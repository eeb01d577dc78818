// Small things that the browser remembers: settings, drafts, the key. Where it refuses, they last as long as the page.

const here = new Map();

/// `kept` is `localStorage`, or `sessionStorage` for what belongs to this tab.
export function recall(name, kept = "localStorage") {
  try { return window[kept].getItem(name) ?? ""; } catch { return here.get(kept + name) ?? ""; }
}

export function remember(name, value, kept = "localStorage") {
  here.set(kept + name, value);
  try { window[kept].setItem(name, value); } catch { /* Refused, or full. */ }
}
