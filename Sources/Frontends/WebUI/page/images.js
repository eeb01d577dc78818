// Reads the images that the user attaches, and renders their previews. A message lists each image
// as `id`, `name` and `preview`, a small copy. The original file is stored apart, as a data URL.

import { newID } from "./conversation.js";
import { iconButton, make } from "./nodes.js";

/// The total size of one message's image files. In base64, they fit the server's limit on a request.
export const mostBytes = 45e6;
/// The server's limit on an image's pixels.
const mostPixels = 70e6;
const previewPixels = 400 * 400;

const signatures = {
  "image/jpeg": /^\xFF\xD8\xFF/, "image/png": /^\x89PNG/, "image/webp": /^RIFF[^]{4}WEBP/, "image/gif": /^GIF8[79]a/,
  "image/bmp": /^BM[^]{13}\0\0\0/,
};
const otherFormats = {
  HEIC: /^[^]{4}ftyp(hei|hev|mif1|msf1)/, AVIF: /^[^]{4}ftypavi/, TIFF: /^(II\*\0|MM\0\*)/,
  "JPEG XL": /^(\xFF\n|\0\0\0\fJXL )/,
};

/// An image file's MIME type, judged by its bytes, or null if the file is not an image. Throws an
/// error with a message for the user if the image's format is not supported.
export async function imageType(file) {
  const start = await file.slice(0, 32).arrayBuffer().catch(() => []);
  const text = String.fromCharCode(...new Uint8Array(start));
  const match = table => Object.keys(table).find(name => table[name].test(text));
  const other = match(otherFormats);
  if (other) throw new Error(`${file.name} is in ${other} format, which is not supported. Convert it to JPEG, PNG or WebP.`);
  return match(signatures) || null;
}

/// Returns an image for a message, with the file's `byteCount` and its unchanged bytes as `url`.
/// Throws an error with a message for the user.
export async function readImage(file, type) {
  const reader = new FileReader(), picture = new Image();
  const loaded = target => new Promise((resolve, reject) => {
    target.onload = resolve;
    target.onerror = () => reject(new Error(`${file.name} is damaged or can't be read. Download or export it again.`));
  });
  reader.readAsDataURL(file.slice(0, file.size, type));
  await loaded(reader);
  picture.src = reader.result;
  await loaded(picture);
  // The browser decodes the pixels only when they are drawn.
  const { naturalWidth: width, naturalHeight: height } = picture;
  if (width * height > mostPixels) {
    throw new Error(`${file.name} has ${width} × ${height} pixels, and the limit is ${mostPixels / 1e6} megapixels. Scale it down.`);
  }
  const scale = Math.min(1, Math.sqrt(previewPixels / (width * height)), 4096 / Math.max(width, height));
  const canvas = make("canvas");
  canvas.width = Math.ceil(width * scale);
  canvas.height = Math.ceil(height * scale);
  const context = Object.assign(canvas.getContext("2d"), { fillStyle: "#fff", imageSmoothingQuality: "high" });
  context.fillRect(0, 0, canvas.width, canvas.height);
  context.drawImage(picture, 0, 0, canvas.width, canvas.height);
  const preview = canvas.toDataURL("image/jpeg", 0.8);
  return { id: newID(), name: file.name, preview, byteCount: file.size, url: reader.result };
}

export const isImageURL = url => typeof url === "string" && /^data:image\/(jpeg|png|webp|gif|bmp);base64,[\w+/=]+$/.test(url);

export const previewOf = ({ name, preview }) => Object.assign(make("img", "preview"), { src: preview, alt: name, title: name });

/// A list item with an image's preview and a button that calls `remove`.
export const thumbnailOf = (image, remove) =>
  make("li", "thumbnail", previewOf(image), iconButton("close", `Remove ${image.name}`, remove));
