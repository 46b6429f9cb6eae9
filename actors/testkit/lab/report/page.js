'use strict';
// html_report.cpp emits one array per metric, and an empty array for a metric that is always 0.
// Transpose the data of each run into one array per time bucket.
for (const run of report.rows.flatMap(row => row.runs))
  run.steps = Array.from({length: Math.max(1, ...run.steps.map(figure => figure.length))}, (_, i) => run.steps.map(figure => figure[i] || 0));
const by = id => document.getElementById(id);
const escaped = text => String(text).replace(/[&<>"]/g, c => `&#${c.charCodeAt(0)};`);
const percent = (part, all) => all ? 100 * part / all : 0;
// Formats a number with about three significant digits, such as 0.42, 3.10 or 118.
const short = value => value >= 100 ? value.toFixed(0) : value >= 10 ? value.toFixed(1) : value.toFixed(2);
const count = value => Math.round(value).toLocaleString('en');
const plural = (count, one, many) => `${count.toLocaleString('en')} ${count === 1 ? one : many}`;
// Returns the median latency of all answered requests. Only the latency table splits by phase.
const medianOf = f => f.latency[0][0];

// -- overview

// Returns summary sentences about the best combination without anomalies, the most available
// combination and the fastest combination.
function verdict() {
  const all = report.rows.filter(row => row.stateful);
  if (all.length < 2) return '';
  const answered = row => percent(row.all.answered, row.all.requests), median = row => medianOf(row.all);
  const best = (rows, value) => rows.reduce((most, row) => value(row) > value(most) ? row : most);
  const harm = ({all: f}) => [f.lost && `${plural(f.lost, 'acknowledged write was', 'acknowledged writes were')} lost`,
    f.stale && `${percent(f.stale, f.reads) < 0.01 ? 'some' : short(percent(f.stale, f.reads)) + ' % of'} reads were stale`].filter(Boolean).join(', and ');
  const safe = all.filter(row => !harm(row)), named = row => `<b>${escaped(row.name)}</b>`;
  const describe = row => `${named(row)} answered ${short(answered(row))} % of all requests; ${harm(row) || 'no acknowledged write was lost, and no read was stale'}.`;
  const most = best(all, answered), fastest = best(all, row => -median(row));
  const lines = [['Most available', describe(most)]];
  if (safe.length && safe.length < all.length && !safe.includes(most)) lines.unshift(['No lost writes', describe(best(safe, answered))]);
  lines.push(['Fastest', `${named(fastest)} answered half of its requests within ${short(median(fastest))} ms, ${named(best(all, median))} within ${short(median(best(all, median)))} ms.`]);
  return lines.map(([head, text]) => `<li><span>${head}:</span> ${text}</li>`).join('');
}

// The columns of the overview table. Each entry has a name, a unit, a function that returns a row's
// value, the CSS class of the bar, and a flag that is true if the column applies only to stateful
// combinations.
const glances = [
  ['unanswered requests', '%', f => 100 - percent(f.answered, f.requests), 'harm'],
  ['acknowledged writes lost', '', f => f.lost, 'harm', true],
  ['stale reads', '%', f => percent(f.stale, f.reads), 'harm', true],
  ['median latency', 'ms', medianOf, 'price'],
];

function glanceTable() {
  const most = glances.map(([, , value]) => Math.max(...report.rows.map(row => value(row.all))));
  const bar = (row, [name, unit, value, kind, records], i) => {
    if (records && !row.stateful) return `<td data-label="${name}" class="none">stateless</td>`;
    const now = value(row.all), part = most[i] > 0 ? now / most[i] : 0;
    const text = now === 0 ? '0' : now < 0.01 ? `< 0.01 ${unit}` : unit ? `${short(now)} ${unit}` : now.toLocaleString('en');
    return `<td data-label="${name}"><span>${now ? `<i class="${kind}" style="--part:${part.toFixed(3)}"></i>` : ''}${text}</span></td>`;
  };
  return `<table><thead><tr><th></th>${glances.map(([name]) => `<th>${name}</th>`).join('')}</tr></thead><tbody>` +
    rowsOf(glances.length, row => glances.map((glance, i) => bar(row, glance, i)).join(''), true) + '</tbody></table>';
}

// -- tables

// The columns of the full metrics table, in groups. `value` returns a row's value, `show` formats
// the value, and `shade` is the CSS class of the background. `worse` maps the value to the shading
// strength if a higher value is better. `records` is true if the column applies only to stateful
// combinations.
const gains = [
  ['Availability', [
    {name: 'answered', unit: '%', value: f => percent(f.answered, f.requests), show: v => v.toFixed(2), worse: v => 100 - v, shade: 'harm'},
    {name: `in ${report.latencyTarget} ms`, unit: '%', value: f => percent(f.inTime, f.requests), show: v => v.toFixed(2), worse: v => 100 - v, shade: 'harm'},
    {name: 'longest outage', unit: 's', value: f => f.outage, shade: 'harm'}]],
  ['Consistency', [
    {name: 'writes lost', unit: 'and journaled', value: f => f.lost, show: (v, f) => v ? `${v} <small>${f.journaled === v ? 'all' : f.journaled || 'none'} journaled</small>` : '0', shade: 'harm', records: true},
    {name: 'stale reads', unit: '%, max age', value: f => percent(f.stale, f.reads), shade: 'harm', records: true,
     show: (v, f) => v ? `${v.toFixed(2)} <small>${short(f.maxAge)} s</small>` : '0'},
    {name: 'duplicated', unit: 'writes', value: f => f.duplicated, show: v => v, shade: 'harm', records: true},
    {name: 'conflicts', unit: 'writes', value: f => f.conflicts, show: v => v, shade: 'harm', records: true}]],
  ['Cost', [
    {name: 'latency', unit: 'ms, p50', label: 'p50, ms', value: medianOf, shade: 'price'},
    {name: '', unit: 'p99', label: 'p99, ms', value: f => f.latency[0][1], shade: 'price'},
    {name: 'sent per write', unit: 'bytes', value: (f, row) => row.cost.sent, show: count, shade: 'price'},
    {name: 'disk syncs', unit: 'per write', value: (f, row) => row.cost.syncs, shade: 'price'},
    {name: 'disk', unit: 'KiB', value: (f, row) => row.cost.disk / 1024, show: count, shade: 'price'},
    {name: 'memory', unit: 'KiB', value: (f, row) => row.cost.memory / 1024, show: count, shade: 'price'},
  ]],
];

// Returns the opacity of a cell's background. `least` is the best value of any combination and gets
// no shading. Any higher value gets at least a visible minimum opacity.
const shadeOf = (value, most, least = 0) => value > least && most > 1.05 * least ? (0.07 + 0.35 * (value - least) / (most - least)).toFixed(3) : 0;

function cell(column, row, rows) {
  const label = `data-label="${column.label || column.name + ', ' + column.unit}"`;
  if (column.records && !row.stateful) return `<td ${label} class="none">&ndash;</td>`;
  const worse = each => (column.worse || (v => v))(column.value(each.all, each));
  const all = rows.filter(each => !column.records || each.stateful).map(worse);
  const value = column.value(row.all, row);
  const part = shadeOf(worse(row), Math.max(...all), column.shade === 'price' ? Math.min(...all) : 0);
  const look = part > 0 ? ` class="${column.shade}" style="--part:${part}"` : '';
  return `<td ${label}${look}>${(column.show || short)(value, row.all)}</td>`;
}

// Renders one table row per combination, with a heading row for each failover pattern.
function rowsOf(columns, cells, explained = false) {
  return report.rows.map((row, i) => {
    const {name, description} = row.failover, isNew = i === 0 || report.rows[i - 1].failover.name !== name;
    return (isNew ? `<tr class="group"><th colspan="${columns + 1}">${escaped(name)} <small>${escaped(description)}</small></th></tr>` : '') +
      `<tr><th>${escaped(row.replication.name)}${explained ? `<small>${escaped(row.replication.description)}</small>` : ''}</th>${cells(row)}</tr>`;
  }).join('');
}

function gainsTable() {
  const all = gains.flatMap(([, columns]) => columns);
  return `<table><thead><tr class="groups"><th></th>${gains.map(([name, columns]) => `<th colspan="${columns.length}">${name}</th>`).join('')}</tr>` +
    `<tr><th></th>${all.map(column => `<th>${column.name}<small>${column.unit}</small></th>`).join('')}</tr></thead><tbody>` +
    rowsOf(all.length, row => all.map(column => cell(column, row, report.rows)).join('')) + '</tbody></table>';
}

function faultsTable() {
  const most = Math.max(...report.rows.flatMap(row => row.plans.map(f => f.outage)));
  const mark = i => i === chosen ? ' chosen' : '';
  const heads = report.plans.map((plan, i) => `<th class="${mark(i)}"><button data-plan="${i}">${escaped(plan.name)}</button></th>`);
  const rows = rowsOf(report.plans.length, row => row.plans.map((f, i) => {
    const part = f.outage > 0.1 ? shadeOf(f.outage, most) : 0;
    const lost = f.lost ? `<span class="dot" title="${f.lost} acknowledged writes lost">&#9679;</span> ` : '';
    return `<td data-plan="${i}" class="harm${mark(i)}" style="--part:${part}">${lost}${f.outage.toFixed(2)}</td>`;
  }).join(''));
  return `<table><thead><tr><th></th>${heads.join('')}</tr></thead><tbody>${rows}</tbody></table>`;
}

function latencyTable() {
  const phases = ['before', 'during', 'after'], parts = ['p50', 'p99', 'p99.9'];
  return `<table><thead><tr class="groups"><th></th>${phases.map(name => `<th colspan="3">${name}</th>`).join('')}</tr><tr><th></th>` +
    phases.map(() => parts.map(part => `<th>${part}</th>`).join('')).join('') + '</tr></thead><tbody>' +
    rowsOf(9, row => row.all.latency.slice(1).flat().map(ms => `<td>${ms ? short(ms) : '&ndash;'}</td>`).join('')) + '</tbody></table>';
}

// -- timeline of one run

const answerKinds = [['done', 'answered'], ['slow', `after more than ${report.latencyTarget} ms`], ['rejected', 'rejected (not executed)'],
                     ['unknown', 'unknown (possibly executed)']];
// Each role has a colour of the same name in page.css. 'other' covers the states in which a replica
// does not serve requests, such as recovering and catching up.
const roles = ['leader', 'follower', 'candidate', 'replica', 'active', 'passive', 'hung', 'down', 'other'];
// A stateless node has the role 'ready', which the legend calls active.
const roleOf = name => name === 'ready' ? 'active' : roles.includes(name) ? name : 'other';
const box = (x, y, width, height, fill) =>
  `<rect x="${x.toFixed(1)}" y="${y.toFixed(1)}" width="${Math.max(0.6, width).toFixed(1)}" height="${height.toFixed(1)}" fill="${fill}"/>`;
const block = (name, fill) => `<span><i style="background:${fill}"></i>${name}</span>`;

function keyOfDrawings() {
  const stripes = 'repeating-linear-gradient(135deg,var(--follower) 0 3px,var(--paper) 3px 5px)';
  return answerKinds.map(([kind, name]) => block(name, `var(--${kind})`)).join('') + '<br>' +
    roles.map(role => block(role, `var(--${role})`)).join('') + block('partitioned', stripes) + block('fault', 'var(--fault)') +
    '<span>&#9650; lost acknowledged write</span><span>&mdash; latency: median (lower line) and maximum (upper line)</span>';
}

// Returns the coordinates and scales of a timeline that is `width` pixels wide.
function layout(run, plan, width) {
  const left = 52, right = width - 4, lane = 12, top = 20;
  const answers = top + run.names.length * (lane + 2) + 8, answersHeight = 52;
  const times = answers + answersHeight + 8, timesHeight = 58, marks = times + timesHeight + 3;
  return {left, right, lane, top, answers, answersHeight, times, timesHeight, marks, bottom: marks + 24,
          x: t => left + t / plan.length * (right - left),
          y: ms => times + timesHeight * (1 - (Math.log10(Math.min(1000, Math.max(0.1, ms))) + 1) / 4)};
}

function drawNodes(run, at) {
  const lanes = run.names.map((name, i) => `<text x="0" y="${at.top + i * (at.lane + 2) + 10}">node ${escaped(name)}</text>`);
  const spans = run.nodes.map(([node, what, from, to]) => {
    const [said, cut] = what.split(', '), fill = `var(--${roleOf(said)})`, y = at.top + node * (at.lane + 2);
    return box(at.x(from), y, at.x(to) - at.x(from), at.lane, fill) + (cut ? box(at.x(from), y, at.x(to) - at.x(from), at.lane, 'url(#cut)') : '');
  });
  return lanes.join('') + spans.join('');
}

function drawAnswers(run, at) {
  const width = (at.right - at.left) / run.steps.length;
  const most = Math.max(1, ...run.steps.map(step => step[0] + step[1] + step[2] + step[3]));
  const paths = answerKinds.map(() => '');
  run.steps.forEach((step, i) => {
    let y = at.answers + at.answersHeight;
    for (let kind = 0; kind < 4; ++kind) {
      if (!step[kind]) continue;
      const height = step[kind] / most * at.answersHeight;
      y -= height;
      paths[kind] += `M${(at.left + i * width).toFixed(1)} ${y.toFixed(1)}h${(width + 0.2).toFixed(2)}v${height.toFixed(1)}h${(-width - 0.2).toFixed(2)}z`;
    }
  });
  return `<text x="0" y="${at.answers + 11}">requests</text>` + paths.map((path, kind) => `<path d="${path}" fill="var(--${answerKinds[kind][0]})"/>`).join('');
}

function drawTimes(run, at) {
  const lines = [1, 10, 100, 1000].map(ms => box(at.left, at.y(ms), at.right - at.left, 0.6, 'var(--line)') +
    `<text x="0" y="${at.y(ms) + 4}">${ms < 1000 ? ms + ' ms' : '1 s'}</text>`);
  const width = (at.right - at.left) / run.steps.length;
  const curves = [[5, 'var(--slow)', 1], [4, 'var(--ink)', 1.6]].map(([column, stroke, thick]) => {
    let path = '', down = false;
    run.steps.forEach((step, i) => {
      const answered = step[0] + step[1] > 0;
      if (answered) path += `${down ? 'L' : 'M'}${(at.left + (i + 0.5) * width).toFixed(1)} ${at.y(step[column]).toFixed(1)}`;
      down = answered;
    });
    return `<path d="${path}" fill="none" stroke="${stroke}" stroke-width="${thick}" stroke-linecap="round" stroke-linejoin="round"/>`;
  });
  return lines.join('') + curves.join('');
}

function drawFaults(plan, at) {
  return plan.faults.map(([what, from, to]) => {
    const room = Math.max(0, Math.floor((at.right - at.x(from)) / 6));
    return box(at.x(from), 14, Math.max(2, at.x(to) - at.x(from)), at.marks - 14, 'var(--fault)') +
      `<text x="${at.x(from).toFixed(1)}" y="11">${escaped(what.slice(0, room))}</text>`;
  }).join('');
}

function drawClock(plan, at) {
  const every = [0.1, 0.2, 0.5, 1, 2, 5, 10, 30, 60, 300, 600, 3600].find(s => at.x(s) - at.left > 60) || plan.length;
  let marks = '';
  for (let t = 0; t <= plan.length + 1e-9; t += every)
    marks += `<text x="${at.x(t).toFixed(1)}" y="${at.bottom - 3}" text-anchor="${t === 0 ? 'start' : t + every > plan.length ? 'end' : 'middle'}">${+t.toFixed(1)} s</text>`;
  return marks;
}

function draw(run, plan, width) {
  const at = layout(run, plan, width);
  const lost = run.lost.map(([t]) => `M${at.x(t).toFixed(1)} ${at.marks}l3 7h-6z`).join('');
  return `<svg viewBox="0 0 ${width} ${at.bottom}" role="img" aria-label="Request outcomes, latency and node roles over time">` +
    '<defs><pattern id="cut" width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><rect width="2" height="5" fill="var(--paper)"/></pattern></defs>' +
    drawFaults(plan, at) + drawNodes(run, at) + drawAnswers(run, at) + drawTimes(run, at) +
    `<path d="${lost}" fill="rgb(var(--harm))"/>` + drawClock(plan, at) + '</svg>';
}

function lostTable(run) {
  if (!run.lostCount) return '';
  const rows = run.lost.map(([at, client, key, node, took, journaled]) => `<tr><td>${at.toFixed(3)}</td><td>${client + 1}</td>` +
    `<td>${escaped(key)}</td><td>${escaped(node)}</td><td>${took}</td><td>${journaled ? 'yes' : 'no'}</td></tr>`).join('');
  const more = run.lostCount - run.lost.length;
  return `<details><summary>${plural(run.lostCount, 'acknowledged write', 'acknowledged writes')} lost: show list</summary><table><thead><tr>` +
    '<th>sent at, s</th><th>client</th><th>record</th><th>node</th><th>latency, ms</th><th>journaled</th></tr></thead>' +
    `<tbody>${rows}</tbody></table>${more > 0 ? `<p>and ${more} more</p>` : ''}</details>`;
}

const screenWidth = () => Math.max(300, by('runs').clientWidth);

function figureOf(row, i) {
  const plan = report.plans[chosen], f = row.plans[chosen], run = row.runs[chosen];
  const lost = f.lost ? `, <span class="dot">${plural(f.lost, 'acknowledged write', 'acknowledged writes')} lost</span>, ${f.journaled} journaled` : '';
  return `<figure data-row="${i}"><h3>${escaped(row.name)}</h3>` +
    `${short(percent(f.answered, f.requests))} % answered, longest outage ${f.outage.toFixed(2)} s${lost}` +
    `${draw(run, plan, screenWidth())}<p class="now"></p>${lostTable(run)}</figure>`;
}

// Redraws the timelines for a new width, so that the text keeps the same size. Expanded lists of
// lost writes stay expanded.
function redraw(width) {
  for (const figure of document.querySelectorAll('figure'))
    figure.querySelector('svg').outerHTML = draw(report.rows[figure.dataset.row].runs[chosen], report.plans[chosen], width);
}

// Shows the request counts, latencies and node roles for the time under the pointer.
function showDetails(event) {
  const figure = event.target.closest('figure'), svg = event.target.closest('svg');
  if (!figure || !svg) return;
  const plan = report.plans[chosen], run = report.rows[figure.dataset.row].runs[chosen], shown = svg.getBoundingClientRect();
  const width = svg.viewBox.baseVal.width, at = layout(run, plan, width);
  const part = ((event.clientX - shown.left) * width / shown.width - at.left) / (at.right - at.left);
  if (part < 0 || part >= 1) return;
  const step = run.steps[Math.floor(part * run.steps.length)], t = part * plan.length;
  const nodes = run.nodes.filter(span => span[2] <= t && t < span[3]).map(span => `${run.names[span[0]]} ${span[1]}`).join('; ');
  const counts = answerKinds.map(([, name], kind) => [step[kind], name]).filter(([count]) => count).map(([count, name]) => `${count} ${name}`);
  figure.querySelector('.now').textContent = `${t.toFixed(2)} s: ${counts.join(', ') || 'no requests'}` +
    (step[0] + step[1] ? `; median ${step[4]} ms, longest ${step[5]} ms` : '') + (nodes ? `; ${nodes}` : '');
}

// -- page setup and event handlers

let chosen = 0;

// Returns the index of the fault plan to show first: the plan with the most lost writes or, on a
// tie, the most unanswered requests.
function worstFault() {
  const harm = i => report.rows.reduce((sum, row) => sum + 1e6 * row.plans[i].lost + row.plans[i].requests - row.plans[i].answered, 0);
  return report.plans.map((_, i) => i).reduce((most, i) => harm(i) > harm(most) ? i : most, 0);
}

function showFault(i) {
  chosen = i;
  by('faults').innerHTML = faultsTable();
  by('plan').textContent = `${report.plans[chosen].name}: ${report.plans[chosen].description}`;
  by('runs').innerHTML = report.rows.map(figureOf).join('');
}

by('intro').textContent = `Each row is one combination of failover and replication. All rows ran with the same clients and faults: ` +
  `${plural(report.plans.length, 'fault plan', 'fault plans')}, ${plural(report.rows[0].cost.nodes, 'node', 'nodes')}, ` +
  `${plural(report.rows.reduce((sum, row) => sum + row.all.requests, 0), 'request', 'requests')}. Shorter bars are better.`;
by('verdict').innerHTML = verdict();
by('glance').innerHTML = glanceTable();
by('gains').innerHTML = gainsTable();
by('latencies').innerHTML = latencyTable();
by('setup').textContent = report.setup;
by('key').innerHTML = keyOfDrawings();
by('terms').innerHTML = report.terms.map(([term, what]) => `<dt>${escaped(term)}</dt><dd>${escaped(what)}</dd>`).join('');
showFault(worstFault());

by('faults').addEventListener('click', event => {
  const plan = event.target.closest('[data-plan]');
  if (plan) showFault(+plan.dataset.plan);
});
by('runs').addEventListener('pointermove', showDetails);
by('runs').addEventListener('pointerdown', showDetails);
let drawnAt = innerWidth;
addEventListener('resize', () => { if (innerWidth !== drawnAt) { drawnAt = innerWidth; redraw(screenWidth()); } });
const paperWidth = 700;
addEventListener('beforeprint', () => redraw(paperWidth));
addEventListener('afterprint', () => redraw(screenWidth()));
