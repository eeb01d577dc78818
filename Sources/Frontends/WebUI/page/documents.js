// Reads attached PDF files. The server extracts their text.

import { call, largestBody } from "./gateway.js";
import { many } from "./nodes.js";

const recognize = "text recognition (OCR), for example with ocrmypdf --force-ocr";

/// Viewers accept other bytes before the signature, but a text file may mention it too.
export async function isPDF(file) {
  const place = (await file.slice(0, 1024).text().catch(() => "")).indexOf("%PDF-");
  return place === 0 || place > 0 && /\.pdf$/i.test(file.name);
}

/// Returns the file's `text`, a `summary` of what was read, and a `warning` about what was not.
/// Throws an error with a message for the user.
export async function readPDF(file, signal) {
  if (file.size > largestBody) {
    throw new Error(`${file.name} is too large. The limit is ${largestBody >> 20} MB. Save the pages that you need as a new PDF.`);
  }
  const { text, hasErrors } = await call("mesh/pdf", { method: "POST", body: file, signal })
    .then(reply => reply.json())
    .catch(error => { throw new Error(`${file.name} can't be read. ${error.message}`); });
  // Models know plain letters better than ligatures and the joined forms of Arabic letters.
  const pages = text.replace(/[\uFB00-\uFDFF\uFE70-\uFEFC]/g, letters => letters.normalize("NFKC"))
    .replace(/\f$/, "").split("\f").map(page => page.trim());
  const unread = pages.flatMap((page, index) => isReadable(page) ? [] : [index + 1]);
  if (unread.length === pages.length) {
    throw new Error(hasErrors ? `${file.name} is damaged. Download or export it again.`
      : `${file.name} has no readable text, and may be a scan. Run ${recognize}, or attach its pages as images.`);
  }
  return {
    text: pages.map((page, index) => `[Page ${index + 1}]\n${page || "[No text]"}`).join("\n\n"),
    summary: `text only: ${many(pages.length, "page")}, ${many(pages.join("").length, "character")}`,
    warning: [
      hasErrors && "The file has errors, so text may be missing. Download or export it again.",
      unread.length && `No readable text on ${listed(unread)}. Scanned pages need ${recognize}.`,
    ].filter(Boolean).join(" "),
  };
}

/// A font that doesn't say which characters it draws yields control and private-use characters.
const isReadable = page => page.replace(/[\0-\x08\x0E-\x1F\p{Co}\uFFFD]/gu, "").length > 0.9 * page.length;

const listed = numbers => `${numbers.length > 1 ? "pages" : "page"} ${numbers.slice(0, 8).join(", ")}`
  + (numbers.length > 8 ? ` and ${numbers.length - 8} more` : "");
