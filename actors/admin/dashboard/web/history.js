// Draws everything with a time axis: the charts, the timeline, the outages and the events. Works with Chart.js 3 and 4.

import {byId, clock, count, duration, h, LATENCY_US_MAX, number, offer, percent, show, table} from "./dom.js";

const LANES_MAX = 12;
const OUTCOMES = {error: "internal error", unknown: "timed out", unavailable: "not executed", rejected: "rejected", done: "done"};
const AXIS_WIDTH = 64;  // Equals the width of the timeline's labels.
const PERIOD_SECONDS_MIN = 20;
const charts = {};
let shown;

const color = name => getComputedStyle(document.body).getPropertyValue(`--${name}`).trim();
const nameOf = series => `${series.service}: ${series.type}`;
const latency = microseconds => duration(microseconds == null ? null : microseconds / 1000);
const quantile = microseconds => microseconds >= LATENCY_US_MAX ? `over ${latency(microseconds)}` : latency(microseconds);

/** Returns the displayed period in milliseconds. The period ends with the last complete second. */
function periodOf({requests}) {
  const end = requests.first_second + requests.all.done.length;
  const seconds = Math.max(PERIOD_SECONDS_MIN, Math.min(Number(byId("period").value), requests.all.done.length));
  return {start: (end - seconds) * 1000, end: end * 1000};
}

function drawChart(id, type, datasets, period, yAxis, formatValue) {
  if (!window.Chart) return byId(id)?.parentElement.replaceWith(h("p.soft", "No chart: the program was built with UNDERSTUDY_CHARTS=OFF."));
  const step = period.end - period.start > 120e3 ? 60e3 : period.end - period.start > 40e3 ? 20e3 : 10e3;
  const ticks = [];
  const labelMs = (period.end - period.start) * 30 / Math.max(100, byId("timeline").clientWidth - AXIS_WIDTH);  // Half of a label's width.
  for (let time = Math.ceil(period.start / step) * step; time <= period.end - labelMs; time += step) ticks.push({value: time});
  const font = {family: getComputedStyle(document.body).fontFamily, size: 11};
  const options = {
    animation: false, maintainAspectRatio: false, parsing: false, layout: {autoPadding: false, padding: {top: 8}},
    interaction: {mode: "index", intersect: false},
    plugins: {legend: {display: false}, tooltip: {callbacks: {
      title: ([item]) => clock(item.parsed.x),
      label: item => `${item.dataset.label}: ${formatValue(item.parsed.y)}`}}},
    scales: {
      x: {type: "linear", min: period.start, max: period.end, offset: false, stacked: yAxis.stacked,
        grid: {display: false, offset: false}, afterBuildTicks: axis => { axis.ticks = ticks; },
        afterFit: axis => { axis.paddingRight = 0; },
        ticks: {color: color("soft"), font, maxRotation: 0, callback: clock}},
      y: {...yAxis, grid: {color: color("line"), drawBorder: false, drawTicks: false}, border: {display: false},
        afterFit: axis => { axis.width = AXIS_WIDTH; },
        ticks: {color: color("soft"), font, padding: 8, callback: formatValue, ...yAxis.ticks}}},
  };
  const chart = charts[id] ??= new Chart(byId(id), {type, data: {datasets}, options});
  datasets.forEach((dataset, i) => Object.assign(chart.data.datasets[i], dataset));
  chart.options = options;
  chart.update();
}

function showCharts(cluster, period) {
  const {types, all, first_second: first} = cluster.requests;
  offer(byId("type"), [["", "all request types"], ...types.map(nameOf).sort().map(name => [name, name])]);
  const series = types.find(each => nameOf(each) === byId("type").value) ?? all;
  byId("latency-type").textContent = `of ${series === all ? "all request types" : nameOf(series)}`;
  const points = values => values.map((y, i) => ({x: (first + i + 0.5) * 1000, y})).filter(({x}) => x > period.start);
  drawChart("rate", "bar", Object.entries(OUTCOMES).map(([outcome, label]) => (
    {label, data: points(series[outcome]), backgroundColor: color(outcome), barPercentage: 1,
      categoryPercentage: period.end - period.start > 100e3 ? 1 : 0.88})),
  period, {stacked: true, min: 0, suggestedMax: 4, ticks: {precision: 0, maxTicksLimit: 5}}, number);
  const powersOfTen = axis => {
    axis.ticks = [1, 2, 3, 4, 5, 6, 7].map(power => ({value: 10 ** power})).filter(({value}) => value >= axis.min && value <= axis.max);
  };
  const latencies = [...points(series.p50_us), ...points(series.p99_us)].map(({y}) => y).filter(Boolean);
  const range = {min: 10 ** Math.floor(Math.log10(Math.min(100, ...latencies))), max: 10 ** Math.ceil(Math.log10(Math.max(10000, ...latencies)))};
  drawChart("latency", "line", ["p50", "p99"].map(label => (
    {label, data: points(series[`${label}_us`]), borderColor: color(label), backgroundColor: color(label), borderWidth: 2, pointRadius: 1})),
  period, {type: "logarithmic", ...range, afterBuildTicks: powersOfTen}, latency);
  show(byId("types"), types.length === 0 ? h("p.soft", "No client has sent a request in the last 5 minutes.") : table(
    ["Last 5 minutes", "Requests", "Answered", "p50", "p99"],
    types.map(each => ({cells: [h("button.link", nameOf(each)), number(each.window.requests), percent(each.window.percent),
      quantile(each.window.p50_us), quantile(each.window.p99_us)]}))));
}

/** Creates one lane of the timeline from spans with `start`, `end`, `kind` and `text`. */
function lane(label, spans, period) {
  const at = time => 100 * (Math.min(Math.max(time, period.start), period.end) - period.start) / (period.end - period.start);
  const width = byId("timeline").clientWidth - AXIS_WIDTH;
  return h("div.lane", {"data-lane": label}, h("span", {title: label}, label),
    h("div.track", spans.filter(({end}) => end > period.start).map(({start, end, kind, text, title = text}) => {
      const share = at(end) - at(start);
      const left = end >= period.end ? "right: 0" : `left: ${at(start)}%`;
      const fits = each => share / 100 * width > each.length * 6.5 + 8;
      return h(`span.${kind}`, {style: `${left}; width: ${share}%`, title: `${clock(start)} ${title}`}, [text, text.replace(/ partitions?$/, "")].find(fits));
    })));
}

function nodeSpans(cluster, name) {
  const led = cluster.services.filter(each => each.kind === "leader-follower").reduce((sum, each) => sum + each.levels.length, 0);
  const spans = [];
  let wasSeen = false;
  cluster.timeline.forEach((phase, i) => {
    const {reachable, leads, holds} = phase.nodes.find(each => each.name === name) ?? {};
    wasSeen ||= reachable;
    const end = cluster.timeline[i + 1]?.start_ms ?? Infinity;
    const [kind, text] = !reachable ? (wasSeen || (end === Infinity && reachable === false) ? ["down", "unreachable"] : ["absent", "not seen yet"])
      : leads > 0 ? ["leads", led === 1 ? "leader" : `leads ${count(leads, "partition")}`]
        : holds > 0 ? ["leads", "active"] : ["follows", "up"];
    if (spans.at(-1)?.text === text) spans.at(-1).end = end;
    else spans.push({start: phase.start_ms, end, kind, text});
  });
  return spans;
}

/** Returns a bar for each outage. The length of a short outage stands next to the bar. */
function outageSpans({outages}, period) {
  return outages.flatMap((each, i) => {
    const end = each.ongoing ? Infinity : each.start_ms + each.length_ms;
    const title = `${each.service}: ${each.cause}`;
    const bar = {start: each.start_ms, end, kind: "outage", text: duration(each.length_ms), title};
    const note = {start: end, end: outages[i + 1]?.start_ms ?? Infinity, kind: "note", text: duration(each.length_ms), title};
    return each.ongoing || each.length_ms > (period.end - period.start) / 10 ? [bar] : [{...bar, text: ""}, note];
  });
}

function showOutages({outages, services}) {
  const extent = each => {
    const total = services.find(service => service.name === each.service)?.levels.length ?? 1;
    return total > 1 ? `${number(each.partitions)} of ${count(total, "partition")} of ${each.service}` : each.service;
  };
  show(byId("outages"), outages.length === 0 ? h("p.soft", "The running nodes have seen no outage.") : h("ul",
    [...outages].reverse().map(each => h("li", h("time", {title: new Date(each.start_ms)}, clock(each.start_ms)), h("div",
      h(each.ongoing ? "strong.bad" : "strong", duration(each.length_ms), each.ongoing && " so far"), ` · ${each.cause}`,
      h("small", `${extent(each)}, for the clients of ${each.seen_by.join(", ")}`))))));
}

/** Lists the events, newest first. An event that several nodes or partitions have logged appears once. */
function showEvents({events, can_operate: canOperate}) {
  const merged = [];
  for (const event of events) {
    const text = event.text.replace(/ \(seen from [^)]*\)$/, "");
    const gist = event.kind === "leader" && /\/\d+, epoch/.test(text) ? text.replace(/\d+/g, (digits, at) => at < text.indexOf(" ") ? digits : "") : text;
    const same = merged.findLast(each => each.gist === gist && event.time_ms - each.time_ms < 3000 &&
      (gist !== text || !each.nodes.has(event.node)));
    if (!same) merged.push({...event, text, gist, nodes: new Set([event.node])});
    else if (same.nodes.add(event.node) && gist !== text) same.text = text.replace(/, epoch \d+/, " and of further partitions");
  }
  const isBad = kind => ["node_suspected", "lost_writes", "restart", "error"].includes(kind);
  show(byId("events"), h("ul", merged.reverse().map(each => h("li", h("time", {title: new Date(each.time_ms)}, clock(each.time_ms)),
    h("div", h(isBad(each.kind) ? "span.bad" : "span", each.text), " ", h("small", `· logged by ${[...each.nodes].sort().join(", ")}`))))),
  !canOperate && h("small", "Errors and the audit log need the role operate."));
}

export function showHistory(cluster) {
  shown = cluster;
  const period = periodOf(cluster);
  showCharts(cluster, period);
  const lanes = cluster.nodes.map(({name}) => ({name, spans: nodeSpans(cluster, name)}));
  const hasFailed = ({spans}) => spans.some(each => each.kind === "down" && each.end > period.start);
  const listed = lanes.length <= LANES_MAX ? lanes : lanes.filter(hasFailed).slice(0, LANES_MAX);
  show(byId("timeline"), listed.map(({name, spans}) => lane(`node ${name}`, spans, period)),
    lane("outages", outageSpans(cluster, period), period),
    listed.length < lanes.length && h("small", "In a large cluster, only the nodes that were unreachable have a lane."));
  showOutages(cluster);
  showEvents(cluster);
}

const redraw = () => shown && showHistory(shown);
byId("type").addEventListener("change", redraw);
byId("period").addEventListener("change", redraw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
byId("types").addEventListener("click", ({target}) => {
  if (!target.matches("button")) return;
  byId("type").value = byId("type").value === target.textContent ? "" : target.textContent;
  redraw();
});
