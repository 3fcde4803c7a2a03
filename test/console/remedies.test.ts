import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { pageOf } from '../../scripts/docs-page.js';
import { remedyOf } from '../../src/console/remedies.js';

/** Problems as nodes report them, and the pages with their remedies. */
const PROBLEMS: Readonly<Record<string, string>> = {
  'peer eu-1 in eu is down': 'operate/runbook.html#a-region-is-down',
  'peer eu-1 in eu is down: connect ECONNREFUSED 10.0.0.2:7400 (ws://10.0.0.2:7400/peer)':
    'operate/runbook.html#a-region-is-down',
  'peer eu-1 in eu has no link to this node: Opening handshake has timed out (ws://10.0.0.2:7400/peer)':
    'operate/runbook.html#a-node-does-not-connect',
  '1 member has been down for 2 days: only if they are gone for good, evict eu-1': 'operate/runbook.html#remove-a-node',
  'EVICTED: incarnation 7 takes no more writes. Restart the node': 'operate/runbook.html#remove-a-node',
  'NOT_AUTHENTICATED: access tokens expire: web on 2027-01-05; rotate them, or revoke unused ones':
    'operate/runbook.html#an-access-token-expires',
  'OUT_OF_MEMORY: this node uses 76 % of its JavaScript heap': 'operate/runbook.html#memory',
  'REPLICAS_DIFFER: peer eu-1 in eu holds different data: counter "k7"': 'operate/runbook.html#replicas-differ',
  'DISK_FAILED: new writes are in memory only': 'operate/runbook.html#data-on-disk',
  'CLOCK_SKEW: the clock of this node was set': 'operate/runbook.html#a-node-does-not-connect',
  'seed ws://eu:7400 is not connected: ECONNREFUSED': 'operate/runbook.html#a-node-does-not-connect',
  'peer eu-1 in eu has not acknowledged the writes of this node since 10:00:00':
    'operate/runbook.html#a-peer-is-far-behind',
  'the node is still joining its cluster: waiting for eu-1': 'operate/runbook.html#planned-restarts',
  'peer eu-1 in eu is still joining and lacks data': 'operate/runbook.html#memory',
  'TYPE_CONFLICT: names in use as several types: "visits" and 2 more': 'reference/errors.html#TYPE_CONFLICT',
  'this node is alone: no other node has its data': 'operate/runbook.html',
};

it.each(Object.entries(PROBLEMS))('the console links "%s" to %s, which exists', (problem, page) => {
  expect(remedyOf(problem)).toBe(`./docs/${page}`);
  const [file = '', anchor = 'runbook'] = page.split('#');
  const source = `docs/${file.replace('html', 'md')}`;
  const html = pageOf(source, readFileSync(source, 'utf8'));
  expect(html).toContain(`id="${anchor}"`);
});
