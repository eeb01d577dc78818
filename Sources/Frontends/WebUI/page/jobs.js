// The owner's jobs: a grid of tasks for `bored job run`, a loss curve for `bored train`, and a
// progress bar for the other kinds.

import { call } from "./gateway.js";
import { $, askToConfirm, isolated, keyed, make, many, patch } from "./nodes.js";

const busyMilliseconds = 1000, idleMilliseconds = 3000;
let token = "", timer, drawn = "";
/// How many reports were requested. Only the response to the latest request is shown.
let askedCount = 0;

/// Starts or stops showing jobs, as the page gains or loses the owner token.
export function follow(ownerToken) {
  if (ownerToken === token) return;
  token = ownerToken;
  refresh();
}

export async function refresh() {
  clearTimeout(timer);
  const number = ++askedCount;
  let jobs = [];
  if (token && !document.hidden) {
    // The mesh map already reports a server that does not respond.
    try { ({ jobs } = await (await call("mesh/jobs", { headers: { "X-Owner-Token": token } })).json()); } catch {}
  }
  if (number !== askedCount) return;
  if (token) timer = setTimeout(refresh, jobs.length ? busyMilliseconds : idleMilliseconds);
  if (JSON.stringify(jobs) === drawn) return;
  drawn = JSON.stringify(jobs);
  $("jobs").hidden = $("show-jobs").hidden = !jobs.length;
  patch($("jobs-list"), ...jobs.map(card));
}
document.addEventListener("visibilitychange", refresh);

/// The class and the label of each state that a cell can have, by its character in the report.
const states = {
  "*": ["others", "Other nodes"], "=": ["earlier", "Done earlier"], ">": ["running", "In progress"],
  "!": ["failed", "Failed"], ".": ["waiting", "Waiting"],
};

const endings = {
  done: "Done", failed: "Failed", canceled: "Canceled. The same command resumes it.",
  interrupted: "Interrupted. The same command resumes it.",
};

function cancelButton(job) {
  const button = make("button", "plain", "Cancel");
  button.ariaLabel = `Cancel job ${job.id}, ${job.name}`;
  const cancel = async target => {
    const headers = { "X-Owner-Token": token, "Content-Type": "application/json" };
    try {
      await call("mesh/jobs/cancel", { method: "POST", headers, body: JSON.stringify({ id: job.id }) });
      refresh();
    } catch (error) { target.after(make("p", "hush", error.message)); }
  };
  // Only a batch of the Batch API can't be resumed.
  button.onclick = ({ currentTarget }) => /^batch_[0-9a-f]+$/.test(job.name)
    ? askToConfirm("End this batch?", `Its remaining requests will fail. The results so far go to ${job.output}.`, "End batch", () => cancel(currentTarget))
    : cancel(currentTarget);
  return button;
}

function duration(seconds) {
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`;
}

function rate(perMinute) {
  const [value, unit] = perMinute >= 60 ? [perMinute / 60, "s"] : perMinute >= 1 ? [perMinute, "min"] : [perMinute * 60, "h"];
  return `${value.toFixed(1)}/${unit}`;
}

/// For each kind of job: what precedes its name, and what it counts.
const kinds = {
  batch: ["Batch ", "request"], embedding: ["Embedding: ", "text"], reranking: ["Reranking: ", "document"], training: ["Fine-tuning ", "step"],
};

function card(job) {
  const [title, noun] = kinds[job.kind] ?? ["", "task"], count = job.stepCount ?? job.taskCount;
  const done = `${job.doneCount.toLocaleString("en")} of ${many(count, noun)}`;
  const failed = job.failedCount ? `, ${job.failedCount.toLocaleString("en")} failed` : "";
  const speed = job.tokensPerSecond ? `${Math.round(job.tokensPerSecond)} tokens/s` : job.tasksPerMinute && rate(job.tasksPerMinute);
  const pace = endings[job.state] ?? (job.reason ? `Waiting, because ${job.reason}`
    : speed ? `${speed}, ${duration(job.secondsLeft)} left` : "Starting…");
  const picture = job.cells ? taskMap(job, `${done} done${failed}`) : job.trainingLoss ? lossCurve(job) : [bar(job)];
  return keyed(`${job.id} ${job.processID}`, make("div", "card",
    make("h3", "", title + job.name), make("p", "hush output", `${job.kind === "training" ? "Adapter" : "Results"} in ${job.output}`),
    make("div", "figures", make("span", "", count ? done + failed : ""), make("span", "", pace)),
    ...picture, job.state in endings ? null : cancelButton(job)));
}

function bar(job) {
  const element = Object.assign(make("progress"), { max: job.taskCount || 1, value: job.doneCount, ariaLabel: `Progress of ${job.name}` });
  element.style.width = "100%";
  return element;
}

function taskMap(job, summary) {
  if (job.state in endings) job = { ...job, cells: job.cells.replaceAll(">", ".") };
  const grid = make("div", "tasks", ...[...job.cells].map(cell => make("i", states[cell]?.[0] ?? `worker${cell}`)));
  grid.style.setProperty("--columns", job.cells.length > 256 ? 32 : 16);
  grid.setAttribute("role", "img");
  grid.ariaLabel = `Map of ${job.name}: ${summary}`;
  const key = (className, label) => make("span", "", make("i", className), label);
  const legend = make("div", "legend",
    ...job.workers.map(({ name, doneCount }, place) => key(`worker${place}`, `${isolated(name)}: ${doneCount.toLocaleString("en")}`)),
    ...Object.entries(states).filter(([cell]) => job.cells.includes(cell)).map(([, state]) => key(...state)));
  return [grid, legend, job.tasksPerCell > 1 ? make("p", "hush", `Each square stands for ${many(job.tasksPerCell, "task")}.`) : null];
}

function lossCurve(run) {
  const series = [["training", "Training", run.trainingLoss], ["held-out", "Held-out", run.heldOutLoss]].filter(([, , points]) => points.length);
  const labels = series.map(([, name, points]) => `${name} loss: ${points.at(-1)[1].toFixed(3)}`);
  const highest = Math.max(0.01, ...series.flatMap(([, , points]) => points.map(([, loss]) => loss)));
  const space = "http://www.w3.org/2000/svg", curve = document.createElementNS(space, "svg");
  const attributes = { class: "curve", viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": ["Loss curve", ...labels].join(". ") };
  for (const [name, value] of Object.entries(attributes)) curve.setAttribute(name, value);
  for (const [className, , points] of series) {
    const line = curve.appendChild(document.createElementNS(space, "polyline"));
    line.setAttribute("class", className);
    // Repeating the first point makes a single one visible.
    line.setAttribute("points", [points[0], ...points].map(([step, loss]) => `${100 * step / run.stepCount},${100 - 100 * loss / highest}`).join(" "));
  }
  const workers = run.workers.map(({ name, doneCount }) => `${isolated(name)}: ${many(doneCount, "task")}`).join(", ");
  return [curve,
    make("div", "legend", ...series.map(([className], place) => make("span", "", make("i", className), labels[place]))),
    series.length ? make("p", "hush", `The loss axis runs from 0 to ${highest.toFixed(2)}.`) : null,
    make("p", "hush output", workers)];
}
