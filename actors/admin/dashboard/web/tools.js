// The parts of the page that send requests of their own: the operator's actions, the dead letters, and the entity lookup.

import {byId, explanation, h, number, offer, request, show} from "./dom.js";

const LETTERS_SHOWN_MAX = 50;
const RESULT_SHOWN_MS = 10000;
let pendingAction;
let resultTimer;

/** Asks the user, and sends the POST request only after the confirmation. */
function confirmAndPost(action) {
  pendingAction = action;
  byId("question").textContent = action.question;
  byId("consequence").textContent = action.consequence;
  byId("confirm").textContent = action.verb;
  byId("confirmation").showModal();
}

function showResult(text) {
  byId("result").textContent = text;
  clearTimeout(resultTimer);
  resultTimer = setTimeout(() => { byId("result").textContent = ""; }, RESULT_SHOWN_MS);
}

byId("cancel").addEventListener("click", () => byId("confirmation").close());
byId("confirm").addEventListener("click", async () => {
  const {path, body = {}, success, afterwards} = pendingAction;
  byId("confirmation").close();
  showResult("Waiting for the cluster…");
  try {
    const response = await request(path, {method: "POST", body: JSON.stringify(body)});
    const outcome = response.ok ? "Done" : response.status === 504 ? "The outcome is unknown" : "Rejected";
    showResult(`${outcome}: ${response.ok && success || explanation(response)}`);
  } catch {
    showResult("The outcome is unknown: the node did not respond.");
  }
  afterwards?.();
});

export function transferLeadership(service, partition, node) {
  const subject = service.levels.length > 1 ? `partition ${partition} of ${service.name}` : service.name;
  confirmAndPost({
    question: `Make ${node} the leader of ${subject}?`,
    consequence: `Node ${service.leaders[partition]} hands over the leadership. Requests wait briefly, and no write is lost.`,
    verb: "Transfer leadership",
    path: `api/v1/leaders/${encodeURIComponent(service.name)}?partition=${partition}`,
    body: {node}});
}

// -- Dead letters

let listedCounts;  // The counts for which the list is up to date or being loaded.

function letterItem(service, letter) {
  return h("li", h("div", `${letter.type} from ${letter.from} to ${letter.to}`, h("small.bad", letter.failure), h("small", `id ${letter.id}`)),
    h("button", {"data-service": service, "data-id": letter.id, "data-crashed": letter.crashed ? "" : null}, "Replay"));
}

async function loadLetters({name}) {
  const response = await request(`api/v1/dead-letters/${encodeURIComponent(name)}`);
  if (!response.ok) throw new Error(explanation(response));
  const {total, dead_letters: letters} = JSON.parse(response.body);
  const listed = letters.slice(0, LETTERS_SHOWN_MAX);
  return [h("h3", `Dead letters of ${name} `, h("small", `messages that failed; ${number(listed.length)} of ${number(total)}`)),
    h("ul", listed.map(letter => letterItem(name, letter)))];
}

/** Lists the dead letters. The list needs a leader, so the page loads the list only after a change. */
export async function showDeadLetters(cluster) {
  const services = cluster.services.filter(each => each.outbox?.dead_letters > 0);
  const counts = JSON.stringify([cluster.can_operate, cluster.verdict.level, services.map(each => [each.name, each.outbox.dead_letters])]);
  if (counts === listedCounts) return;
  listedCounts = counts;
  const content = !cluster.can_operate ? services.length > 0 && h("small", "Listing and replaying dead letters needs the role operate.")
    : await Promise.all(services.map(loadLetters)).catch(error => h("p.bad", `The dead letters cannot be listed: ${error.message}`));
  if (counts === listedCounts) show(byId("letters"), content);
}

byId("letters").addEventListener("click", ({target}) => {
  if (!target.matches("button")) return;
  const {service, id, crashed} = target.dataset;
  confirmAndPost({
    question: `Replay the dead letter ${id}?`,
    consequence: crashed === undefined
      ? "The receiver handles the message again. If the handler fails again, the message becomes a dead letter again."
      : "This message has crashed two nodes. Unless you have fixed the handler, the replay will crash nodes again.",
    verb: "Replay",
    path: `api/v1/dead-letters/${encodeURIComponent(service)}/${encodeURIComponent(id)}/replay`,
    success: "the message was queued for delivery",
    afterwards: () => { listedCounts = undefined; }});
});

// -- Entity lookup

const STUCK_SECONDS = 60;
let canOperate = false;
let entityTypes = [];
let lookups = 0;

/** Offers the entity types that the user may read. Throws if the node does not respond. */
export async function prepareLookup(cluster) {
  const {services} = JSON.parse((await request("api/v1/services")).body);
  canOperate = cluster.can_operate;
  entityTypes = services.flatMap(service => service.entities.filter(each => canOperate || each.public_state).map(({name}) => (
    {name, path: `${encodeURIComponent(service.name)}/${encodeURIComponent(name)}`, label: `${service.name}: ${name}`})));
  offer(byId("entity"), entityTypes.map(each => [each.path, each.label]));
  byId("list-stuck").hidden = !canOperate;
  byId("lookup-card").hidden = entityTypes.length === 0;
}

/** Describes the start and the duration of a step or its undo. */
function describePeriod({start_ms: start, duration_ms: ms, ended}) {
  const length = ms < 1000 ? `${ms} ms` : ms < 120e3 ? `${(Math.floor(ms / 100) / 10).toFixed(1)} s` : wholeUnits(ms);
  return `started ${new Date(start).toISOString()}, ${ended ? `took ${length}` : `${length} so far`}`;
}

function wholeUnits(ms) {
  const seconds = Math.floor(Math.max(ms, 0) / 1000);
  return seconds < 120 ? `${seconds} s` : seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`;
}

/** Returns the lines that the command `entities inspect` prints for a flow. */
function describeFlow({phase, failed_step: failed, reason, steps, step, since_ms: since, awaits = [], trace_id: trace}, now) {
  return [`flow: ${phase}${reason == null ? "" : ` after ${failed} failed: ${reason}`}`,
    ...steps.map(({name, status, run, undo, awaited}) => `  ${name}: ${status}${run ? `, ${describePeriod(run)}` : ""}` +
      `${undo ? `; undo ${describePeriod(undo)}` : ""}${awaited ? `, awaited answers: ${awaited}` : ""}`),
    ...(step ? [`at step ${step} for ${wholeUnits(now - since)}`] : []), ...awaits.map(each => `awaits ${each}`),
    ...(trace ? [`trace: ${trace}`] : [])];
}

/** Returns the text for a response about one entity. An operator's report starts with the state. */
function describeEntity(response) {
  if (!response.ok) return response.body.includes('"exists":false') ? "The entity does not exist." : explanation(response);
  if (!canOperate) return response.body;
  const {exists, state, entity: _entity, time_ms: now, flow, ...parts} = JSON.parse(response.body);
  const details = Object.entries(parts).filter(([, value]) => value != null && value.length !== 0);
  return [exists ? JSON.stringify(state) : "The entity does not exist.",
    ...(flow ? describeFlow(flow, now) : []),
    ...details.map(([name, value]) => `${name}: ${JSON.stringify(value, null, 2)}`)].join("\n");
}

async function lookUp(key) {
  const lookup = ++lookups;
  const type = byId("entity").value;
  byId("key").value = key;
  byId("state").textContent = "Waiting for the cluster…";
  const text = await request(`api/v1/${canOperate ? `entities/${type}` : `services/${type}/-`}?key=${encodeURIComponent(key)}`)
    .then(describeEntity, () => "The node did not respond.");
  if (lookup === lookups) byId("state").textContent = `${key}\n${text}`;
}

/** Shows one page of the keys at `path`, which has a query. */
async function listKeys(path, cursor) {
  const response = await request(cursor ? `${path}&cursor=${encodeURIComponent(cursor)}` : path).catch(() => null);
  if (!response?.ok) return show(byId("keys"), h("p.bad", response ? explanation(response) : "The node did not respond."));
  const page = JSON.parse(response.body);
  show(byId("keys"), (page.keys ?? []).map(key => h("button", {"data-key": key}, key)),
    page.cursor ? h("button", {"data-path": path, "data-cursor": page.cursor}, "Next page") : !page.keys?.length && h("p.soft", "No entities."));
}

/** Splits `text` into strings and links that look up the entities that the text names as type[key]. */
export function withEntityLinks(text) {
  return text.split(/(\w+\[[^\]\\]+\])/).map(part => {
    const [, name, key] = /^(\w+)\[([^\]\\]+)\]$/.exec(part) ?? [];
    const type = entityTypes.find(each => each.name === name);
    return type ? h("a", {href: "#lookup-card", "data-type": type.path, "data-key": key}, part) : part;
  });
}

byId("lookup").addEventListener("submit", event => {
  event.preventDefault();
  lookUp(byId("key").value);
});
byId("list-keys").addEventListener("click", () => {
  const prefix = encodeURIComponent(byId("key").value);
  listKeys(`api/v1/services/${byId("entity").value}?limit=50${prefix && `&prefix=${prefix}`}`);
});
byId("list-stuck").addEventListener("click", () => listKeys(`api/v1/entities/${byId("entity").value}?stuck_seconds=${STUCK_SECONDS}`));
document.addEventListener("click", ({target: {dataset}}) => {
  if (dataset?.type) byId("entity").value = dataset.type;
  if (dataset?.key) lookUp(dataset.key);
  if (dataset?.cursor) listKeys(dataset.path, dataset.cursor);
});
