/** The call centre's page through a rolling restart and a cut. `CALLS=FILE` replays recorded calls instead of a generated day. */
import { expect, it } from 'vitest';
import { boardOf } from '../../examples/call-centre/board.js';
import { Centre } from '../../examples/call-centre/centre.js';
import { eventsInOrder } from '../../examples/call-centre/events.js';
import { parseCalls, readCalls, REGIONS } from '../../examples/call-centre/record.js';
import { syntheticLines } from '../../examples/call-centre/synthetic.js';
import { Cluster } from '../processes/cluster.js';
import { waitUntilLinked } from '../processes/status.js';
import { aClient, atTheEnd } from '../node/nodes.js';
import { browser } from './running.js';

it('the wallboard never loses an agent, tells of a cut, and ends with the truth', async () => {
  const calls = [];
  const file = process.env.CALLS;
  for await (const call of file === undefined ? parseCalls(syntheticLines(), 'a day') : readCalls(file))
    calls.push(call);
  const cluster = await Cluster.start({
    name: `wallboard-${process.pid}`,
    regions: REGIONS,
    oneWayMs: () => 2,
    // A busy machine may take long to restart a node.
    flags: ['--grace', '2m'],
    died: (reason) => {
      throw reason;
    },
  });
  atTheEnd(() => cluster.stop());
  await waitUntilLinked(cluster);
  const writes = [];
  // The trunk may lack rights during the cut, which does not concern the figures below.
  const refusals = [];
  const track = (written) => writes.push(written.catch(({ code }) => refusals.push(code)));
  const centres = {};
  for (const region of REGIONS) centres[region] = new Centre(await aClient(cluster.region(region).clientUrl), track);
  const events = [...eventsInOrder(calls)];
  const part = Math.ceil(events.length / 6);
  const replayPart = async () => {
    for (const slice = events.splice(0, part); slice.length > 0; await Promise.all(writes.splice(0)))
      for (const event of slice.splice(0, 2000)) centres[event.call.region].write(event);
  };
  await replayPart();

  const chromium = await browser();
  atTheEnd(() => chromium.stop());
  const tab = await chromium.context.newPage();
  await tab.goto(cluster.region('us').url);
  const figure = (name) => tab.locator(`[data-figure="${name}"]`);
  const number = async (name) => Number((await figure(name).textContent()).replaceAll(/\D/g, ''));
  await expect.poll(() => number('there')).toBeGreaterThan(0);
  await figure('there').evaluate((output) => {
    globalThis.shown = [];
    const observer = new MutationObserver(() => globalThis.shown.push(Number(output.textContent)));
    observer.observe(output, { characterData: true, childList: true, subtree: true });
  });

  for (const region of REGIONS) {
    await cluster.region(region).stop();
    await expect.poll(() => figure('freshness').textContent()).toMatch(region === 'us' ? /^Not connected/ : /./);
    await Promise.all([replayPart(), cluster.region(region).start()]);
    await waitUntilLinked(cluster);
  }
  const links = cluster.mesh.linksOf('ap').map((name) => cluster.mesh.link(name));
  for (const link of links) link.cut();
  await expect.poll(() => figure('freshness').textContent()).toMatch(/without the latest calls of ap$/);
  const beforeCut = await number('calls');
  const duringCut = replayPart();
  await expect.poll(() => number('calls')).toBeGreaterThan(beforeCut);
  for (const link of links) link.heal();
  await duringCut;
  await replayPart();

  const truth = boardOf(calls);
  await expect
    .poll(() => Promise.all(['calls', 'there', 'queue', 'busy'].map(number)))
    .toEqual([calls.length, truth.agents_present, 0, 0]);
  expect(await figure('freshness').textContent()).toMatch(/all regions$/);
  expect(refusals.filter((code) => !/RIGHTS|BOUND/.test(code))).toEqual([]);
  const shown = await tab.evaluate(() => globalThis.shown);
  expect(shown).toEqual(shown.toSorted((a, b) => a - b));
}, 600_000);
