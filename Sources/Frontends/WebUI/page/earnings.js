// The owner's chart of this computer's work, energy and pay by day.

import { call } from "./gateway.js";
import { fleet } from "./mesh.js";
import { $, make, size } from "./nodes.js";

const pollMilliseconds = 30000, dayMilliseconds = 86400000;
/// The response to `GET /mesh/earnings`, or null before the first one.
let report = null;
let token = "", askedAt = -Infinity;
/// How many reports were requested, and which one is shown. A slow response never replaces a newer one.
let askedCount = 0, shownNumber = 0;

/// Shows the chart to the holder of the owner token, and refreshes it if that is due.
export function follow(ownerToken) {
  if (ownerToken !== token) askedAt = -Infinity;
  token = ownerToken;
  reveal();
  if (performance.now() - askedAt >= pollMilliseconds) refresh();
}

/// Whether the computer is paid or works for strangers. Work for one's own fleet earns nothing.
const earns = ({ money, curated, units }) => money != null || !!curated || !!units && !fleet.isPrivate;

/// Hides the chart while it is empty, and its menu entry unless there are earnings.
function reveal() {
  const hasProblem = !$("earnings-problem").hidden;
  $("earnings").hidden = !(token && (hasProblem || report?.days.length));
  $("show-earnings").hidden = $("earnings").hidden || !(hasProblem || earns(report.total));
}

export async function refresh() {
  if (!token) return;
  askedAt = performance.now();
  const number = ++askedCount;
  let latest, problem = "";
  try {
    latest = await (await call("mesh/earnings", { headers: { "X-Owner-Token": token } })).json();
    if (latest.problem) problem = `Work is not being recorded. ${latest.problem}`;
  } catch (error) { problem = error.message; }
  if (number < shownNumber) return;
  shownNumber = number;
  if (latest && JSON.stringify(latest) !== JSON.stringify(report)) { report = latest; draw(); }
  if ($("earnings-problem").textContent !== problem) $("earnings-problem").textContent = problem;
  $("earnings-problem").hidden = !problem;
  reveal();
}

/// A number with two decimals, or with three significant digits if that shows more.
const figure = value =>
  value.toLocaleString("en", { maximumFractionDigits: 2, maximumSignificantDigits: 3, roundingPriority: "morePrecision" });
const estimate = (text, { energy_estimated }) => energy_estimated ? `about ${text}` : text;

/// Each figure's label and format, by its key in the report.
const measures = {
  money: ["Pay", value => `${figure(value)} ${report.currency}`],
  units: ["Units", figure],
  requests: ["Requests", figure],
  tokens: ["Tokens", figure],
  hours: ["Hours", figure],
  traffic_bytes: ["Traffic", value => value ? size(value) : "0 kB"],
  energy_kwh: ["Energy", (value, period) => estimate(value < 1 ? `${figure(value * 1000)} Wh` : `${figure(value)} kWh`, period)],
  energy_cost: ["Energy cost", (value, period) => estimate(figure(value), period)],
};
for (const key of ["requests", "tokens", "traffic_bytes", "energy_kwh"]) {
  const [label, format] = measures[key];
  measures[`curated.${key}`] = [`${label} for the swarm`, (value, period) => format(value, period.curated ?? {})];
}
measures["curated.disk_bytes"] = ["Disk for the swarm", measures.traffic_bytes[1]];
const valueOf = (key, period) => key.split(".").reduce((part, name) => part?.[name], period) ?? null;
const shown = (key, period) => measures[key][1](valueOf(key, period) ?? 0, period);
const dateOf = time => new Date(time).toLocaleDateString("en", { month: "short", day: "numeric", timeZone: "UTC" });

function draw() {
  const keys = Object.keys(measures).filter(key => valueOf(key, report.total) !== null && (key !== "units" || earns(report.total)));
  const choice = $("earnings-measure");
  // Replacing the options would close their list.
  if (keys.join() !== [...choice.options].map(({ value }) => value).join()) {
    const chosen = choice.value;
    choice.replaceChildren(...keys.map(key => new Option(measures[key][0], key, false, key === chosen)));
  }
  choice.onchange = drawChart;
  $("earnings-totals").replaceChildren(...keys.map(key =>
    make("div", "", make("dt", "", measures[key][0]), make("dd", "", shown(key, report.total)))));
  $("earnings-card").hidden = !report.days.length;
  $("earnings-none").hidden = !!report.days.length;
  drawChart();
}

function drawChart() {
  const key = $("earnings-measure").value, [label] = measures[key], amount = day => valueOf(key, day) ?? 0;
  const [first, last] = [report.since, report.until].map(Date.parse);
  const days = new Map(report.days.map(day => [Date.parse(day.day), day]));
  const best = report.days.reduce((one, other) => amount(other) > amount(one) ? other : one, {});
  const bars = [];
  for (let time = first; time <= last; time += dayMilliseconds) {
    const day = days.get(time) || {}, bar = make("i", amount(day) ? "" : "idle");
    if (amount(day)) bar.style.height = `${100 * amount(day) / amount(best)}%`;
    bar.title = `${dateOf(time)}: ${shown(key, day)}`;
    bars.push(bar);
  }
  const peak = best.day ? `Highest: ${shown(key, best)} on ${dateOf(best.day)}` : "Zero on every day";
  $("earnings-peak").textContent = peak;
  $("earnings-chart").replaceChildren(...bars);
  $("earnings-chart").ariaLabel = `${label} by day, from ${dateOf(first)} to ${dateOf(last)}. ${peak}.`;
  $("earnings-scale").replaceChildren(make("span", "", dateOf(first)), make("span", "", dateOf(last)));
  $("earnings-column").textContent = label;
  $("earnings-days").replaceChildren(...report.days.toReversed().map(day =>
    make("tr", "", Object.assign(make("th", "", dateOf(day.day)), { scope: "row" }), make("td", "", shown(key, day)))));
}
