// Polls GET /api/v1/cluster and draws the verdict, the key figures, the nodes and the supervision tree.

import {byId, bytes, clock, count, duration, explanation, h, LATENCY_US_MAX, number, offer, percent, request, sentence, show, table} from "./dom.js";
import {showGrid} from "./grid.js";
import {showHistory} from "./history.js";
import {prepareLookup, showDeadLetters, withEntityLinks} from "./tools.js";

const POLL_INTERVAL_MS = 1000;
const POLL_TIMEOUT_MS = 2800;
const OTHER_DASHBOARDS_MAX = 8;
const SYMBOLS = {healthy: "✓", degraded: "▲", unavailable: "✕", stale: "?"};
let shown;
let shownAt;

const otherDashboards = () => shown?.nodes.filter(node => node.name !== shown.node && node.url)
  .sort((x, y) => x.stale - y.stale).slice(0, OTHER_DASHBOARDS_MAX) ?? [];

function showBanner(level, title, reason, ...details) {
  byId("verdict").dataset.level = level;
  document.body.classList.toggle("stale", level === "stale");
  document.title = `${SYMBOLS[level]} ${title} · ${shown?.cluster ?? "Understudy"}`;
  show(byId("verdict"), h("p.headline", h("strong", h("span", {"aria-hidden": true}, `${SYMBOLS[level]} `), title), " ", reason), ...details);
}

function showVerdict({verdict, findings, cluster, node}) {
  // A reason may start with the name of a service or a node, whose case must not change.
  const reason = text => withEntityLinks(`${/^(all|nodes?|no|the|messages) /.test(text) ? sentence(text) : text}.`);
  showBanner(verdict.level, sentence(verdict.level), reason(verdict.reason),
    verdict.next_step !== "" && h("p", h("b", "Next step: "), `${sentence(verdict.next_step)}.`),
    h("ul", findings.slice(1).map(each => h("li", reason(each.reason), " ", h("span.soft", `${sentence(each.next_step)}.`)))));
  byId("cluster").textContent = cluster;
  const others = otherDashboards();
  show(byId("connection"), h("span.good", "● Live"), `, as seen from node ${node}`,
    others.length > 0 && [" · switch to ", others.map(each => h("a", {href: each.url}, each.name))]);
}

/** Marks the whole page as stale. `problem` completes a sentence whose subject is the node. */
function showStale(problem) {
  const others = otherDashboards();
  showBanner("stale", "No current data", `${shown ? `Node ${shown.node}, which serves this page,` : "The node"} ${problem}.`,
    shown && h("p", `Everything below is stale: it shows the cluster at ${clock(shownAt)}. The page keeps trying.`,
      others.length > 0 && " The other nodes may still be serving."),
    others.map(each => h("a.button", {href: each.url}, `Open the dashboard on ${each.name}`)));
  show(byId("connection"), h("span.bad", "● Stale"), shown && ` for ${duration(Math.max(1000, Date.now() - shownAt))}`);
}

function showFigures({availability, requests, outages, time_ms: now}) {
  const isOngoing = outages.some(each => each.ongoing);
  const figure = (id, label, value, detail, tone = "") => h("div", {id}, h("span", label), h(`strong.${tone}`, value), h("small", detail));
  // An open request is not answered yet, but may wait for a person, and so does not color the figure.
  const share = (id, label, {requests: total, answered, open, percent: value}) => {
    const failed = total - answered - open;
    return figure(id, label, percent(value),
      total === 0 ? "no requests" : failed > 0 ? `${number(failed)} of ${number(total)} requests failed${open > 0 ? `, ${number(open)} still open` : ""}`
        : open > 0 ? `${number(open)} of ${number(total)} requests still open`
          : isOngoing ? "waiting requests count later" : `${number(total)} of ${number(total)} answered`,
      failed <= total / 1000 ? "" : failed <= total / 100 ? "warn" : "bad");
  };
  const recent = values => values.slice(-3).reduce((sum, value) => sum + value, 0) / Math.max(1, Math.min(3, values.length));
  const rate = recent(requests.all.done) + recent(requests.all.rejected);
  const p99 = requests.all.p99_us.slice(-3).findLast(value => value != null);
  show(byId("figures"),
    share("last-minute", "Availability, last minute", availability.last_minute),
    share("last-5-minutes", "Last 5 minutes", availability.last_5_minutes),
    share("since-start", `Since the start, ${duration(now - availability.start_ms)} ago`, availability.since_start),
    figure("rate-now", "Answered per second", number(rate < 10 ? Math.round(rate * 10) / 10 : Math.round(rate)),
      p99 == null ? "no answered requests" : p99 >= LATENCY_US_MAX ? `1 % or more took over ${duration(p99 / 1000)}` : `99 % within ${duration(p99 / 1000)}`),
    figure("outage-count", "Outages", number(outages.length), outages.length === 0 ? "none so far"
      : isOngoing ? "the service is interrupted now" : `longest: ${duration(Math.max(...outages.map(each => each.length_ms)))}`, isOngoing ? "bad" : ""));
}

function usage(resource, format) {
  if (!resource) return "–";
  return h(resource.exhausted ? "div.bad" : "div", `${format(resource.used)} of ${format(resource.limit)}`, resource.exhausted && ", full",
    h("span.meter", h("i", {style: `width: ${Math.min(100, 100 * resource.used / resource.limit).toFixed(1)}%`})));
}

function nodeState(node, membership) {
  const chip = {up: h("span.chip.good", "up"), silent: h("span.chip.warn", "no report"), unreachable: h("span.chip.down", "unreachable")}[node.state];
  const age = node.report_age_ms == null ? "This node has not reported." : `The values are stale: ${duration(node.report_age_ms)} old.`;
  return [chip, !node.member && !membership && " not a member", node.stale && h("small", age), node.dial_error && h("small", node.dial_error)];
}

/** Returns the cells about a node's place in the cluster view. `listed` is the node's entry in `membership.nodes`. */
function placeCells(listed, hasZones) {
  if (!listed) return hasZones ? ["–", "–", "–"] : ["–", "–"];
  const rebuild = listed.rebuild_in_ms > 0 ? `rebuilt elsewhere in ${duration(listed.rebuild_in_ms)}` : listed.rebuild_in_ms === 0 && "a rebuild is due";
  return [[listed.membership === "active" ? "active" : h("span.chip.warn", listed.membership), listed.witness && h("small", "witness"),
      listed.in_metadata_group && h("small", "metadata group")],
    ...hasZones ? [listed.zone || "–"] : [],
    [number(listed.replicas), listed.leaders > 0 && h("small", `leads ${number(listed.leaders)}`), rebuild && h("small", rebuild)]];
}

function showNodes(cluster) {
  const {membership} = cluster;
  const hasZones = membership?.nodes.some(each => each.zone !== "");
  const place = !membership ? [] : hasZones ? ["Membership", "Zone", "Replicas"] : ["Membership", "Replicas"];
  byId("controller").textContent = !membership ? "" : membership.controller ? `controller: node ${membership.controller}` : "no controller";
  show(byId("nodes"), table(["Node", "State", ...place, "Version", "Uptime", "Memory", "Disk", "Open files", "Round trip", "Sync", "Clock offset"], cluster.nodes.map(node => ({
    kind: node.stale ? "old" : "",
    cells: [node.url && node.name !== cluster.node ? h("a", {href: node.url}, node.name) : node.name, nodeState(node, membership),
      ...membership ? placeCells(membership.nodes.find(each => each.name === node.name), hasZones) : [],
      node.application_version ? [node.application_version, h("small", `Understudy ${node.version}`)] : node.version ?? "–",
      duration(node.uptime_ms), usage(node.memory, bytes), usage(node.disk, bytes), usage(node.descriptors, number),
      ...[node.times?.round_trip_us, node.times?.sync_us].map(us => us ? `${(us / 1000).toFixed(1)} ms` : "–"),
      node.clock_offset_ms == null ? "–" : `${node.clock_offset_ms > 0 ? "+" : ""}${number(node.clock_offset_ms)} ms`]}))),
  membership?.notes.map(note => h("p.soft", `${sentence(note)}.`)));
}

function showMoves({membership: {moves = [], pause_reason: pause = ""} = {}}) {
  byId("moves-card").hidden = moves.length === 0 && pause === "";
  show(byId("moves"), pause !== "" && h("p.warn", `Paused: ${pause}.`), moves.length > 0 && table(
    ["Partition", "From", "To", "Step", "Copied", "Waits for"], moves.map(each => ({cells: [
      each.group === "_metadata" ? "metadata group" : `${each.group}/${each.partition}`, each.from || "–", each.to || "–", each.step,
      [`${each.percent} %`, h("span.meter", h("i", {style: `width: ${each.percent}%`}))], each.waits_for || "–"]}))));
}

function showData({services}) {
  const stateful = services.filter(each => each.kind.startsWith("leader"));
  const flagged = (value, advice) => value === 0 ? "0" : [h("strong.bad", number(value)), advice && h("small", advice)];
  show(byId("data"), stateful.length === 0 ? h("p.soft", "No service stores records.") : table(
    ["Service", "Conflicts", "Lost writes", "Outbox", "Timers", "Dead letters"],
    stateful.map(({name, kind, conflicts, lost_writes: lost, outbox}) => ({cells: [
      name, kind === "leader-follower" ? "–" : number(conflicts), flagged(lost, "the command losses lists them"),
      outbox ? [count(outbox.messages, "message"), outbox.messages > 0 && h("small", `oldest: ${duration(outbox.oldest_ms)}`)] : "–",
      outbox ? number(outbox.timers) : "–", outbox ? flagged(outbox.dead_letters) : "–"]}))));
}

// The role actors, which replace each other in a failover.
const ROLE_COLOURS = new Map([["leader", "leads"], ["active", "leads"], ["follower", "follows"], ["passive", "follows"], ["candidate", "waits"]]);

function showTree({nodes}) {
  offer(byId("tree-node"), nodes.map(({name}) => [name, `node ${name}`]));
  const node = nodes.find(each => each.name === byId("tree-node").value);
  const actors = node.actors ?? [];
  show(byId("tree"), node.stale && h("p.warn", actors.length === 0 ? "This node has not reported." : `Stale: the node reported this tree ${duration(node.report_age_ms)} ago.`),
    actors.length > 0 && h("p.soft", actors.some(each => each.restarts > 0) ? "A supervisor restarts the actors below it when they fail." : "No actor has been restarted."),
    h("ul", actors.map(each => h(node.stale ? "li.soft" : "li", {style: `--depth: ${each.depth}`},
      ROLE_COLOURS.has(each.name) ? h(`span.chip.${ROLE_COLOURS.get(each.name)}`, each.name) : each.name, " ",
      each.omitted_children > 0 && h("span.soft", `(${number(each.omitted_children)} more children are not listed) `),
      !each.running && h("span.chip.absent", "stopped"), " ", each.restarts > 0 && h("span.chip.warn", count(each.restarts, "restart")),
      each.last_failure !== "" && h("small", `last failure: ${each.last_failure}`)))));
}

function draw(cluster) {
  if (!shown) {
    offer(byId("tree-node"), [[cluster.node, ""]]);
    prepareLookup(cluster).catch(() => {});
  }
  shown = cluster;
  shownAt = Date.now();
  document.querySelector("main").hidden = false;
  for (const part of [showVerdict, showFigures, showGrid, showMoves, showNodes, showData, showTree, showHistory, showDeadLetters]) part(cluster);
}

async function refresh() {
  const response = await request("api/v1/cluster", {}, POLL_TIMEOUT_MS).catch(() => null);
  if (!response) return showStale("does not respond");
  if (!response.ok) return showStale(`reports an error: ${explanation(response)}`);
  draw(JSON.parse(response.body));
}

// A hidden tab causes no work in the cluster.
const visible = () => new Promise(resolve => document.addEventListener("visibilitychange", resolve, {once: true}));
byId("tree-node").addEventListener("change", () => showTree(shown));
for (;;) {
  if (document.hidden) {
    if (shown) showStale("is not asked while the tab is hidden");
    await visible();
  }
  const pause = new Promise(resolve => setTimeout(resolve, POLL_INTERVAL_MS));
  await refresh().catch(error => showStale(`has sent a response that the page cannot show (${error.message})`));
  await pause;
}
