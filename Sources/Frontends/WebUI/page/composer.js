// The message composer: the text field, attachments, model picker and options.

import { $, button, icon, iconButton, isolated, make, many, tell, toast } from "./nodes.js";
import { fit, isSending } from "./log.js";
import { isPDF, readPDF } from "./documents.js";
import { readText } from "./files.js";
import { imageType, mostBytes, readImage, thumbnailOf } from "./images.js";
import { beginningOf, lengthOf, roomOf } from "./memory.js";
import { bestModel, cannotChat, fleetModel, greeting, labelOf, mesh, models } from "./mesh.js";
import { recall, remember } from "./remember.js";

const field = $("prompt");
/// The attached files: `name`, `text`, and `excess`, the number of tokens over the model's limit.
/// A PDF file also has what `readPDF` returns, and `reading`, which can abort that.
let files = [];
/// The attached images, as `readImage` returns them.
let images = [];
/// The number of selections, pastes and drops still being read, and whether to submit after them.
let readingCount = 0, isSubmitWaiting = false;
/// The chat whose draft is in the field.
let place = "new";
let actions = {};

/// The model of the open chat's last response.
let chatModel = "";

/// The selected model's name, whether or not it is available right now.
export const chosenName = () => $("model").value;

/// Selects the model that the open chat last used. An empty name leaves the selection unchanged.
export function followChat(name) {
  chatModel = name;
  if (name && name !== chosenName()) $("model").replaceChildren(new Option("", name));
  drawModels();
}

/// Selects a model, as if the user had picked it.
export function choose(name) {
  followChat(name);
  $("model").onchange();
}

export const chosenModel = () => models?.find(({ id }) => id === $("model").value) || null;

const acceptsImages = () => !!chosenModel()?.accepts_images || (mesh.visionModels || []).includes(chosenName());

export function settings() {
  return {
    system: $("system").value.trim(), length: +$("length").value || null,
    temperature: $("temperature").value ? +$("temperature").value : null,
  };
}
export const chosenSeed = () => $("seed").value.trim();

/// `send(text, files, images)` submits a message and returns whether it succeeded. `stop()` stops
/// the response, `editLast()` edits the user's last message, and `modelChanged()` reports a new
/// choice.
export function begin(given) {
  actions = given;
  $("ask").onsubmit = event => {
    event.preventDefault();
    if ($("send").dataset.does === "stop") actions.stop(); else submit();
  };
  field.oninput = () => { fit(field); keepDraft(); };
  field.onkeydown = event => {
    if (isSending(event)) { event.preventDefault(); submit(); }
    if (event.key === "ArrowUp" && !field.value) { event.preventDefault(); actions.editLast(); }
  };
  for (const [opener, input] of [["add", "file"], ["add-image", "image-file"], ["add-photo", "photo-file"]]) {
    $(opener).onclick = () => $(input).click();
    $(input).onchange = () => { add($(input).files); $(input).value = ""; };
  }
  field.onpaste = event => {
    if (!event.clipboardData.files.length || isRichText(event.clipboardData)) return;
    event.preventDefault();
    add(event.clipboardData.files);
  };
  for (const kind of ["dragover", "dragleave", "drop"]) document.addEventListener(kind, drop);
  $("more").onclick = () => {
    $("options").hidden = !$("options").hidden;
    $("more").setAttribute("aria-expanded", String(!$("options").hidden));
    if (!$("options").hidden) $("system").focus();
  };
  $("options").onkeydown = event => { if (event.key === "Enter") { event.preventDefault(); field.focus(); } };
  const options = ["system", "temperature", "length", "seed"];
  // Highlight the button while an option is set, as a reminder.
  const mark = () => $("more").classList.toggle("set", options.some(name => $(name).value));
  for (const name of options) {
    $(name).value = recall(`option-${name}`);
    $(name).oninput = () => { remember(`option-${name}`, $(name).value); mark(); };
  }
  mark();
  $("model").onchange = () => { remember("model", $("model").value); measureAll(); drawModels(); actions.modelChanged(); };
}

function submit() {
  isSubmitWaiting = readingCount > 0;
  if (isSubmitWaiting) return;
  const text = field.value.trim();
  if (!text && !files.length && !images.length) return field.focus();
  if (images.length && !acceptsImages()) return toast(whyNoImages());
  const long = files.find(({ excess }) => excess > 0);
  if (long) {
    $("files").querySelector(".long button")?.focus();
    return toast(`${long.name} is too long for this model. Truncate it or remove it.`);
  }
  const asked = files.map(({ name, text }) => ({ name, text }));
  field.value = "";
  keepDraft();
  if (actions.send(text, asked, images)) [files, images] = [[], []]; else field.value = text;
  keepDraft();
  fit(field);
  drawFiles();
  drawImages();
}

const keepDraft = () => remember(`draft-${place}`, field.value, "sessionStorage");

/// Switches to a chat's draft. Drafts survive a reload.
export function turnTo(chat) {
  place = chat || "new";
  field.value = recall(`draft-${place}`, "sessionStorage");
  fit(field);
}

export function setBusy(isBusy) {
  const does = isBusy ? "stop" : "send";
  if ($("send").dataset.does === does) return;
  $("send").dataset.does = does;
  const label = isBusy ? "Stop" : "Send";
  $("send").replaceChildren(icon(isBusy ? "stop" : "up"));
  $("send").setAttribute("aria-label", label);
  $("send").title = label;
}

export function drawModels() {
  const ready = (models || []).map(({ id }) => id), wanted = $("model").value || recall("model");
  // A model whose computers have left stays selected, so that its chat waits instead of switching.
  const isKnown = fleetModel(wanted) || (mesh.models || []).some(({ name }) => name === wanted);
  const isKept = wanted && !cannotChat(wanted) && (isKnown || wanted === chatModel);
  const chosen = ready.includes(wanted) || isKept ? wanted : bestModel();
  const names = !chosen || ready.includes(chosen) ? ready : [...ready, chosen];
  const labels = names.map(name =>
    (fleetModel(name) ? labelOf(fleetModel(name)) : isolated(name)) + (ready.includes(name) ? "" : " (unavailable)"));
  const options = names.map((name, index) => new Option(labels[index], name)), shown = $("model").options;
  if (options.length !== shown.length || options.some((option, index) => !option.isEqualNode(shown[index]))) {
    $("model").replaceChildren(...options);
    $("model").value = chosen;
    measureAll();
  }
  $("model").hidden = !names.length;
  offerImages();
  $("offer").textContent = greeting(chosenName());
}

// Files

function drop(event) {
  if (!event.dataTransfer?.types.includes("Files")) return;
  event.preventDefault();
  document.body.classList.toggle("dropping", event.type === "dragover");
  if (event.type === "drop") add(event.dataTransfer.files);
}

/// Whether the clipboard holds text from an office program, which adds a picture of that text. A
/// browser that copies an image may add its address as text.
function isRichText(clipboard) {
  const text = clipboard.getData("text/plain").trim();
  return clipboard.types.includes("text/html") && !!text && !/^[a-z]+:\S+$/.test(text);
}

async function add(list) {
  // Focus now, because the user may be typing elsewhere by the time a large image is read.
  field.focus();
  readingCount++;
  const problems = [];
  for (const file of [...list]) {
    try {
      const type = await imageType(file);
      if (type) { await addImage(file, type); continue; }
      if (await isPDF(file)) { await addPDF(file); continue; }
      const entry = { name: file.name, text: await readText(file) };
      files.push(entry);
      drawFiles();
      measure(entry);
    } catch (error) {
      problems.push(error.message);
      toast(problems.slice(0, 3).join(" ") + (problems.length > 3 ? ` In all, ${problems.length} files were not attached.` : ""));
      isSubmitWaiting = false;
    }
  }
  readingCount--;
  if (isSubmitWaiting) submit();
}

async function addPDF(file) {
  const entry = { name: file.name, summary: "reading…", reading: new AbortController() };
  files.push(entry);
  drawFiles();
  try {
    Object.assign(entry, await readPDF(file, entry.reading.signal));
    tell(`Attached ${file.name}. ${entry.warning}`);
    measure(entry);
  } catch (error) {
    files = files.filter(each => each !== entry);
    if (!entry.reading.signal.aborted) throw error;
  } finally { drawFiles(); }
  // The user has to see what is missing before the message goes.
  if (entry.warning || entry.reading.signal.aborted) isSubmitWaiting = false;
}

const measureAll = () => { for (const file of files) measure(file); };

/// Checks whether a file fits in the context. If the check fails, the request reports any overflow.
async function measure(file) {
  const model = chosenModel();
  if (!model?.context_length || !file.text) return;
  try { file.excess = await lengthOf(file.text, model) - roomOf(model); } catch { file.excess = 0; }
  drawFiles();
}

async function shorten(file) {
  const model = chosenModel();
  try {
    // Leave room for the message.
    file.text = await beginningOf(file.text, model, roomOf(model) * 0.9);
    file.isCut = true;
  } catch (error) { toast(error.message); }
  await measure(file);
  field.focus();
}

function drawFiles() {
  $("files").replaceChildren(...files.map(file => {
    const node = make("li", file.excess > 0 ? "chip long" : "chip", icon("file"), make("span", "", file.name));
    if (file.excess > 0) {
      node.append(make("span", "hush", `too long by ${many(file.excess, "token")}`),
        button("Truncate", () => shorten(file), "plain"));
    } else if (file.isCut) node.append(make("span", "hush", "truncated"));
    else if (file.summary) node.append(make("span", "hush", file.summary));
    node.append(iconButton("close", `Remove ${file.name}`, () => {
      file.reading?.abort();
      files = files.filter(each => each !== file);
      drawFiles();
      field.focus();
    }));
    if (file.warning) node.append(make("span", "gaps", file.warning));
    return node;
  }));
}

// Images

/// Explains that the selected model accepts no images, and names one that does.
function whyNoImages() {
  const other = models?.find(model => model.accepts_images)?.id;
  const cause = chosenName() ? `${isolated(chosenName())} doesn't accept images.` : "No model that accepts images is ready.";
  return `${cause} ${other ? `Choose a model that does, such as ${isolated(other)}.` : "Download a vision model under “Models”."}`;
}

/// Shows the image buttons if the selected model accepts images, and otherwise a notice beside any
/// that are attached.
function offerImages() {
  $("add-image").hidden = $("add-photo").hidden = !acceptsImages();
  const problem = images.length && !acceptsImages() ? whyNoImages() : "";
  if ($("images-problem").textContent !== problem) $("images-problem").textContent = problem;
}

async function addImage(file, type) {
  if (!acceptsImages()) throw new Error(whyNoImages());
  if (images.reduce((sum, { byteCount }) => sum + byteCount, file.size) > mostBytes) {
    throw new Error(`${file.name} is too large. The images in a message may total ${mostBytes / 1e6} MB.`);
  }
  const image = await readImage(file, type);
  images.push(image);
  drawImages();
  tell(`Attached ${image.name}`);
}

function drawImages() {
  $("images").replaceChildren(...images.map(image => thumbnailOf(image, () => {
    images = images.filter(each => each !== image);
    drawImages();
    tell(`Removed ${image.name}`);
    field.focus();
  })));
  offerImages();
}
