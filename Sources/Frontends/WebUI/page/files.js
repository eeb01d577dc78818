// Reads text files that the user drops, pastes or selects.

/// Larger than any model's context, but still easy for a browser to handle.
const largestFile = 16 * 1024 * 1024;

/// Returns the file's text, or throws an error with a message for the user.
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

/// Decodes UTF-8, UTF-16 with a byte order mark, or Windows-1252. Returns null for binary data.
function decoded(bytes) {
  const mark = bytes[0] << 8 | bytes[1];
  if (mark === 0xFFFE) return new TextDecoder("utf-16le").decode(bytes);
  if (mark === 0xFEFF) return new TextDecoder("utf-16be").decode(bytes);
  // The only control characters in text are tabs, line and page breaks, and terminal escapes.
  const isControl = byte => byte < 32 && !(byte >= 9 && byte <= 13) && byte !== 27;
  if (bytes.some(isControl)) return null;
  try { return new TextDecoder("utf-8", { fatal: true }).decode(bytes); } catch { /* Not UTF-8. */ }
  return new TextDecoder("windows-1252").decode(bytes);
}
