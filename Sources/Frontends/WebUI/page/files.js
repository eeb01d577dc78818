// Files of text that people drop, paste or choose.

/// More than any model reads, and what a browser still handles with ease.
const largestFile = 16 * 1024 * 1024;

/// The file's text, or an error whose sentence says why there is none.
export async function readText(file) {
  if (file.size > largestFile) throw new Error(`${file.name} is too large. The limit is 16 MB.`);
  const content = await file.arrayBuffer().catch(() => {
    throw new Error(`${file.name} can't be read. If it is a directory, select the files inside it.`);
  });
  const text = decoded(new Uint8Array(content));
  if (text === null) {
    throw new Error(`${file.name} is not a text file. Save it as plain text, or paste its contents.`);
  }
  if (!text.trim()) throw new Error(`${file.name} is empty.`);
  return text.replace(/\r\n?/g, "\n");
}

/// UTF-8, UTF-16 with its mark, or what Windows wrote before; null for what is no text.
function decoded(bytes) {
  const mark = bytes[0] << 8 | bytes[1];
  if (mark === 0xFFFE) return new TextDecoder("utf-16le").decode(bytes);
  if (mark === 0xFEFF) return new TextDecoder("utf-16be").decode(bytes);
  // Tabs, ends of lines and pages, and the colours of terminals are all that texts have below the blank.
  const isControl = byte => byte < 32 && !(byte >= 9 && byte <= 13) && byte !== 27;
  if (bytes.some(isControl) || String.fromCharCode(...bytes.subarray(0, 5)) === "%PDF-") return null;
  try { return new TextDecoder("utf-8", { fatal: true }).decode(bytes); } catch { /* Older. */ }
  return new TextDecoder("windows-1252").decode(bytes);
}
