// Draws the grid of partitions by nodes, with singletons, virtual addresses and the actors that run on each node.

import {byId, count, h, number, show} from "./dom.js";
import {transferLeadership} from "./tools.js";

/** A service with more partitions gets one small cell per replica, and a table for one chosen partition. */
const TABLE_PARTITIONS_MAX = 8;
/** With more nodes, the grid shows only the replicas that exist, instead of a column for each node. */
const COLUMNS_MAX = 5;
const KINDS = {
  "leader-follower": "a leader and its followers",
  "leader-leader": "every node is a leader",
  "leaderless": "quorums of replicas, without a leader",
  "singleton": "singleton, on one node at a time",
  "address": "virtual addresses, on one node at a time",
};
const COLORS = {
  leader: "leads", active: "leads", replica: "leads", follower: "follows", witness: "follows", passive: "follows",
  unreachable: "down", none: "absent", ineligible: "absent", unknown: "absent",
};
const HEALTH_COLORS = {healthy: "leads", draining: "moves", down: "down", unreachable: "down"};
const WORDS = {none: "no replica", unknown: "no report", rejecting: "no quorum", passive: "standby"};

const chosen = new Map();  // The chosen partition of each large service.
let shown;

/** A leader or replica of an unavailable partition serves no requests, and must not look healthy. */
function colorOf(service, replicas, partition, behind = new Set(replicas.behind)) {
  const color = COLORS[replicas.roles[partition]] ?? "waits";
  if (color !== "down" && replicas.moving.includes(partition)) return "moves";
  const works = color === "leads" || color === "follows";
  return works && (behind.has(partition) || service.levels[partition] === "unavailable") ? "waits" : color;
}

function replicaCell(service, replicas, partition, tag = "td") {
  const role = replicas.roles[partition];
  const lag = replicas.lag_entries[partition];
  const chip = `chip.${colorOf(service, replicas, partition)}`;
  const movable = shown.can_operate && role === "follower" && service.leaders[partition] !== "";
  return h(tag, {"data-node": replicas.node, "data-role": role},
    tag !== "td" && h("small", `node ${replicas.node}`),
    movable
      ? h(`button.${chip}`, {"data-service": service.name, "data-partition": partition, "data-target": replicas.node,
        "title": `Make ${replicas.node} the leader`, "aria-label": `follower; make ${replicas.node} the leader`}, role)
      : h(`span.${chip}`, WORDS[role] ?? role),
    service.kind.startsWith("leader") && (tag === "td" || lag > 0) && h("small", lag > 0 ? `lag: ${number(lag)} ${lag === 1 ? "entry" : "entries"}` : "\u00a0"));
}

/** Lists the replicas of each partition with their nodes' names. */
function partitionList(service, partitions) {
  return h("div", partitions.map(partition => h("div.replicas",
    service.levels.length > 1 && h(service.levels[partition] === "unavailable" ? "span.bad" : "span.soft", partition),
    service.replicas.filter(each => each.roles[partition] !== "none").map(replicas => replicaCell(service, replicas, partition, "div")))));
}

function partitionTable(service, partitions) {
  if (service.replicas.length > COLUMNS_MAX) return partitionList(service, partitions);
  const numbered = service.levels.length > 1;
  return h("div.wide", h("table", {style: `--nodes: ${service.replicas.length + (numbered ? 1 : 0)}`},
    h("thead", h("tr", numbered && h("th.partition", "partition"), service.replicas.map(each => h("th", {scope: "col"}, `node ${each.node}`)))),
    h("tbody", partitions.map(partition => h("tr",
      numbered && h("th.partition", {scope: "row"}, partition, service.levels[partition] === "unavailable" && h("small.bad", "unavailable")),
      service.replicas.map(replicas => replicaCell(service, replicas, partition)))))));
}

function cellMap(service, replicas, selected) {
  const tally = new Map();
  for (const role of replicas.roles) tally.set(role, (tally.get(role) ?? 0) + 1);
  const summary = [...tally].sort().map(([role, total]) => `${WORDS[role] ?? role}: ${number(total)}`).join(", ");
  const lag = Math.max(...replicas.lag_entries);
  const behind = new Set(replicas.behind);
  const size = replicas.roles.length <= 128 ? 13 : replicas.roles.length <= 512 ? 8 : 5;
  const cell = i => h(`i.${colorOf(service, replicas, i, behind)}.${i === selected ? "chosen" : ""}`, {"data-partition": i});
  const cells = partitions => h("div.cells", {"style": `--cell: ${size}px`, "data-service": service.name, "aria-hidden": true}, partitions.map(cell));
  const all = [...replicas.roles.keys()];
  if (service.replicas.length > COLUMNS_MAX) {
    const stored = all.filter(i => replicas.roles[i] !== "none");
    return h("div.row", {title: summary}, h("span", replicas.node), h("small", number(stored.length)), cells(stored));
  }
  return [
    h("p", `node ${replicas.node} `, h("small", summary, lag > 0 && `; lag in entries: up to ${number(lag)}`)),
    cells(all)];
}

function largeService(service) {
  const selected = chosen.get(service.name) ?? Math.max(0, service.levels.indexOf("unavailable"));
  const key = [["leads", "executes requests"], ["follows", "follows"], ["waits", "waits or lags"], ["moves", "moves"], ["down", "unreachable"]];
  return [
    h("p.key", key.map(([color, text]) => h("span", h(`i.${color}`), text))),
    h(service.replicas.length > 12 ? "div.rows" : "div", service.replicas.map(replicas => cellMap(service, replicas, selected))),
    h("label", "Each square is a partition. Show partition ",
      h("input", {"type": "number", "min": 0, "max": service.levels.length - 1, "value": selected, "data-service": service.name})),
    partitionTable(service, [selected])];
}

function serviceSection(service) {
  const total = service.levels.length;
  const failed = service.levels.filter(level => level === "unavailable").length;
  return h("div.service", {"data-name": service.name},
    h("h3", service.name, " ",
      h("small", "· ", KINDS[service.kind], total > 1 && `; ${count(total, "partition")}`), " ",
      failed > 0 && h("span.bad", failed < total ? `· ${number(failed)} unavailable` : "· unavailable")),
    service.addresses.length > 0 && h("p", service.addresses.join(", ")),
    total > TABLE_PARTITIONS_MAX ? largeService(service) : partitionTable(service, [...service.levels.keys()]));
}

function instanceCell({node, health, percent}, tag) {
  return h(tag, {"data-node": node, "data-role": health},
    tag !== "td" && h("small", `node ${node}`),
    h(`span.chip.${HEALTH_COLORS[health] ?? "waits"}`, health),
    h("small", `${Math.round(percent)} % of the calls`));
}

function actorSection(name, instances) {
  const own = instances.filter(each => each.actor === name);
  return h("div.service", {"data-name": name},
    h("h3", name, " ", h("small", "· actor, on every node")),
    own.length > COLUMNS_MAX
      ? h("div.replicas", own.map(each => instanceCell(each, "div")))
      : h("div.wide", h("table", {style: `--nodes: ${own.length}`},
        h("thead", h("tr", own.map(each => h("th", {scope: "col"}, `node ${each.node}`)))),
        h("tbody", h("tr", own.map(each => instanceCell(each, "td")))))));
}

export function showGrid(cluster) {
  shown = cluster;
  const canMove = cluster.services.some(each => each.kind === "leader-follower" && each.leaders.some(Boolean));
  const {instances = []} = cluster;
  const actors = [...new Set(instances.map(each => each.actor))];
  show(byId("grid"), cluster.services.map(serviceSection), actors.map(name => actorSection(name, instances)),
    canMove && h("small", cluster.can_operate ? "Select a follower to make it the leader." : "Moving a leader needs the role operate."));
}

function choose(service, partition) {
  const total = shown.services.find(each => each.name === service).levels.length;
  if (!Number.isInteger(partition) || partition < 0 || partition >= total) return;
  chosen.set(service, partition);
  showGrid(shown);
}

byId("grid").addEventListener("input", ({target}) => choose(target.dataset.service, target.valueAsNumber));
byId("grid").addEventListener("click", ({target}) => {
  if (target.matches(".cells i")) {
    const partition = Number(target.dataset.partition);
    target.closest(".service").querySelector("input").value = partition;
    choose(target.parentElement.dataset.service, partition);
  } else if (target.matches("button")) {
    const service = shown.services.find(each => each.name === target.dataset.service);
    transferLeadership(service, Number(target.dataset.partition), target.dataset.target);
  }
});
