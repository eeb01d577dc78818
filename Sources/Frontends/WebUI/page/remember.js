// Stores settings, drafts and the API key in the browser, falling back to memory if storage is
// unavailable.

const here = new Map();

/// `kept` is `localStorage`, or `sessionStorage` for per-tab values.
export function recall(name, kept = "localStorage") {
  try { return window[kept].getItem(name) ?? ""; } catch { return here.get(kept + name) ?? ""; }
}

export function remember(name, value, kept = "localStorage") {
  here.set(kept + name, value);
  try { window[kept].setItem(name, value); } catch { /* Refused, or full. */ }
}
