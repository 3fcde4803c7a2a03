import { describe, expect, it, vi } from 'vitest';
import { reachabilityProblems, type NetworkSettings } from '../../../src/node/runtime/reachability.js';
import { advertisedAddresses } from '../../../src/node/cluster/peers/advertised-addresses.js';
import { aNode } from '../nodes.js';

const everywhere = { host: '0.0.0.0', port: 7400 };
const local = { host: '127.0.0.1', port: 7400 };
const lan = { host: '10.0.0.2', port: 7400 };
const far = ['ws://10.0.0.3:7400/peer'];
const near = ['ws://127.0.0.1:7401/peer'];

function problems(given: Partial<NetworkSettings>): string {
  return reachabilityProblems({
    listening: undefined,
    advertise: undefined,
    join: undefined,
    hasMembers: false,
    ...given,
  }).join();
}

describe('a node reports, with a remedy,', () => {
  it.each([
    [
      'that others cannot reach it on all interfaces',
      { listening: everywhere, join: far },
      /cannot find.*--advertise \S+:7400$/,
    ],
    [
      'the same problem once others have joined it',
      { listening: everywhere, hasMembers: true },
      /cannot find.*--advertise \S+:7400$/,
    ],
    [
      'that it joins other machines but listens on loopback',
      { listening: local, join: far },
      /127\.0\.0\.1 only.*--listen 0\.0\.0\.0:7400/,
    ],
    ['that it is alone on a network', { listening: lan }, /alone.*--join 10\.0\.0\.2:7400.*--join none/],
  ])('%s', (_, given, text) => {
    expect(problems(given)).toMatch(text);
  });

  it.each([
    ['without a listener', {}],
    ['on loopback alone', { listening: local }],
    ['on loopback with others', { listening: local, join: near }],
    ['deliberately alone on a network', { listening: lan, join: [] }],
    ['with an advertised address', { listening: everywhere, advertise: ['ws://db:7400/peer'], join: far }],
    ['deliberately unreachable', { listening: everywhere, advertise: [], join: far }],
  ])('nothing %s', (_, given) => {
    expect(problems(given)).toBe('');
  });

  it('these problems in its status, and in its log when it is ready', async () => {
    const warn = vi.fn();
    const quiet = (): void => undefined;
    const log = { debug: quiet, info: quiet, warn, error: quiet };
    const node = await aNode({ advertise: [], listen: '127.0.0.1:0', log });
    expect(node.status().problems).toEqual([]);
    const joined = await aNode({ join: ['ws://db.invalid:7400'], joinMs: 1, log });
    const problem = expect.stringContaining('other nodes cannot find this one');
    expect(joined.status().problems).toContainEqual(problem);
    expect(warn).toHaveBeenCalledWith({}, problem);
  });
});

it('a node on loopback advertises no address to other machines', () => {
  expect(advertisedAddresses({ join: near }, local)).toEqual(['ws://127.0.0.1:7400/peer']);
  expect(advertisedAddresses({ join: far }, local)).toEqual([]);
});
