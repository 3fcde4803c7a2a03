import { expect, it } from 'vitest';
import type { DemoState } from '../../src/cli/demo/demo-state.js';
import { verdictOn } from '../../src/console/health.js';
import type { Status } from '../../src/console/status.js';

function statusWith(state: string, ...problems: string[]): Status {
  const peers = [{ node: 'eu-1', region: 'eu', state, lagMs: 0, agreement: { state: 'catching up' } }];
  return { ready: true, region: 'us', peers, problems } as unknown as Status;
}

it.each([
  [statusWith('syncing'), 'The cluster is catching up'],
  [statusWith('connecting'), 'This node is cut off from eu-1'],
  [statusWith('down', 'peer eu-1 in eu is down'), 'one problem needs attention. This node is cut off from eu-1'],
])('the console tells a cut from a delay (%#)', (status, text) => {
  expect(verdictOn(status, undefined).text).toContain(text);
});

it.each([
  [['us-eu', 'us-ap'], 'apart', 'us is cut off'],
  [['us-eu', 'us-ap'], 'same', 'us is cut off'],
  [['us-eu', 'us-ap', 'eu-ap'], 'apart', 'us, eu, ap are cut off'],
  [['us-eu'], 'apart', 'catching up'],
])('the demo with cuts of %j, and regions that are %s, says "%s"', (cuts, verdict, text) => {
  const regions = ['us', 'eu', 'ap'].map((region) => ({ region, running: true }));
  const links = ['us-eu', 'us-ap', 'eu-ap'].map((name) => ({ ends: name.split('-'), cut: cuts.includes(name) }));
  expect(verdictOn(statusWith('live'), { verdict, regions, links } as unknown as DemoState).text).toContain(text);
});
