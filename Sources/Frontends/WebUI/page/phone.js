// "Chat from a phone": shares the web UI with the local network, and shows its link as a QR code.

import { mesh, refresh } from "./mesh.js";
import { $, command, keyed, make, patch, pill, remark, toast } from "./nodes.js";
import * as owner from "./owner.js";

/// The response to `POST /mesh/share` while its code is shown.
let shared = null;
let wasShared = false;

async function change(verb) {
  try {
    const reply = await (await owner.post(verb, {})).json();
    shared = verb === "share" ? reply : null;
  } catch (error) { toast(error.message); }
  draw();
  await refresh();
  if (shared) $("phone").scrollIntoView({ block: "nearest" });
}

/// Draws rows of `0` and `1` with the quiet zone of four modules that scanners need (ISO/IEC 18004).
function qrCode(rows) {
  const space = "http://www.w3.org/2000/svg";
  const drawing = document.createElementNS(space, "svg"), path = document.createElementNS(space, "path");
  const squares = rows.flatMap((row, y) => [...row].map((module, x) => module === "1" ? `M${x} ${y}h1v1h-1z` : ""));
  path.setAttribute("d", squares.join(""));
  const attributes = { viewBox: `-4 -4 ${rows.length + 8} ${rows.length + 8}`, role: "img", "aria-label": "QR code of the link" };
  for (const [name, value] of Object.entries(attributes)) drawing.setAttribute(name, value);
  drawing.append(path);
  return make("div", "qr-code", drawing);
}

function link({ url, qrCode: rows, addresses }) {
  const others = addresses.length > 1 ? ` This computer is also at ${addresses.slice(1).join(", ")}.` : "";
  return make("div", "link", rows && qrCode(rows), make("div", "words",
    make("p", "", `On a phone in the same network, ${rows ? "scan the code or " : ""}open this link.`), command(url),
    remark(`Anyone who has it can chat, and the traffic is not encrypted. A firewall must allow TCP port ${new URL(url).port || 80}.${others}`)));
}

export function draw() {
  // The key may have been withdrawn elsewhere.
  if (!owner.token || wasShared && !mesh.isShared) shared = null;
  wasShared = !!mesh.isShared;
  $("phone").hidden = !owner.token;
  const isShared = !!shared || wasShared, subject = "chat from a phone";
  const words = make("div", "words", make("b", "", "Chat from a phone"),
    remark(isShared ? "Devices with the link can use this page." : "Let devices on your network use this page."));
  const toggle = shared ? pill("Hide code", subject, () => { shared = null; draw(); })
    : pill(isShared ? "Show code" : "Share", subject, () => change("share"));
  patch($("phone"), make("div", "fit", words,
    isShared ? keyed("unshare", pill("Stop sharing", subject, () => change("unshare"))) : null, keyed("share", toggle)), shared && link(shared));
}
