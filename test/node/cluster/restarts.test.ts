/** Kills and restarts a node as a process, beside two that keep running. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { aCluster, atTheEnd, urlOf } from '../nodes.js';
import { engineOf } from '../../../src/store/engine.js';
import { extent } from '../../../property-tests/runs.js';

const RESTARTS = extent(2, 12);

/** The program of one incarnation: it increments a counter, reports that, and waits. */
const LIFE = `
  import { createNode } from 'merganser';
  const [...join] = process.argv.slice(1);
  const { store } = await createNode({ node: 'mortal', region: 'ap', listen: '127.0.0.1:0', join });
  store.increment('lives');
  store.set('were').add('here');
  store.gauge('up').set(1);
  console.log('ready');
`;

async function liveAndDie(nodes: readonly MerganserNode[], lives: number): Promise<void> {
  const child = spawn(process.execPath, ['--input-type=module', '-e', LIFE, ...nodes.map(urlOf)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  atTheEnd(() => void child.kill('SIGKILL'));
  await once(child.stdout.setEncoding('utf8'), 'data');
  await vi.waitFor(() => {
    for (const { store } of nodes) expect(store.counter('lives').value()).toBe(lives);
  });
  child.kill('SIGKILL');
  await once(child, 'exit');
}

it('restarts leave nothing behind but the writes of each incarnation', async () => {
  const nodes = await aCluster('us', 'eu');
  for (const { store } of nodes) store.increment('first');
  for (let life = 1; life <= RESTARTS; life++) await liveAndDie(nodes, life);
  for (const { store } of nodes) {
    expect(Object.keys(engineOf(store).vv()).filter((actor) => actor.startsWith('mortal@'))).toHaveLength(1);
    expect([store.counter('lives').value(), store.set('were').values()]).toEqual([RESTARTS, ['here']]);
  }
}, 120_000);
