// Usage: node html_report_test.js REPORT_FOLDER
// Runs the script of the HTML report of `lab compare` on fixed data, with a stub for the document,
// and checks the rendered medians and role colours.
'use strict';
const assert = require('assert'), fs = require('fs'), vm = require('vm');
const read = name => fs.readFileSync(`${process.argv[2]}/${name}`, 'utf8');

const roles = ['leader', 'follower', 'candidate', 'replica', 'active', 'passive', 'hung', 'down', 'catching up'];

// Returns a row whose median is 0.49 ms for the whole run and 0.69 ms before the first fault. Node a
// has each role for one second.
function rowOf(name) {
  const results = {requests: 9, answered: 9, inTime: 9, outage: 0, reads: 0, stale: 0, maxAge: 0, lost: 0, journaled: 0,
                   duplicated: 0, conflicts: 0, latency: [[0.49, 2, 3], [0.69, 2, 3], [0.3, 2, 3], [0.4, 2, 3]]};
  const run = {names: ['a'], nodes: roles.map((role, i) => [0, role, i, i + 1]), lostCount: 0, lost: [], steps: [[9], [], [], [], [1], [1]]};
  const label = {name, description: ''};
  return {name, replication: label, failover: label, stateful: true, all: results, plans: [results], runs: [run],
          cost: {nodes: 1, disk: 0, memory: 0, sent: 0, syncs: 0}};
}

const elements = {};
vm.runInNewContext(read('page.js'), {
  report: {latencyTarget: 100, setup: '', terms: [], rows: [rowOf('x'), rowOf('y')],
           plans: [{name: 'plan', description: '', length: roles.length, faults: []}]},
  document: {getElementById: id => elements[id] = elements[id] || {clientWidth: 800, addEventListener() {}}},
  innerWidth: 800,
  addEventListener() {},
});

for (const id of ['verdict', 'glance', 'gains']) {
  const html = elements[id].innerHTML;
  assert(html.includes('0.49') && !html.includes('0.69'), `#${id} must show the median of the whole run`);
}

// The first shapes after the node's name are the node's roles.
const lane = elements.runs.innerHTML.split('node a</text>')[1];
const fills = [...lane.matchAll(/fill="var\((--\w+)\)"/g)].slice(0, roles.length).map(match => match[1]);
for (const fill of fills) assert(elements.key.innerHTML.includes(`var(${fill})`), `the legend lacks ${fill}`);
for (const theme of read('page.css').split(':root').slice(1)) {
  const colours = fills.map(fill => theme.split('}')[0].match(`${fill}: (#\\w+)`)[1]);
  assert.strictEqual(new Set(colours).size, roles.length, `two roles share a colour: ${fills}`);
}
