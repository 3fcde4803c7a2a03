import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect } from '../../src/client/index.js';
import { browser, PATIENT, running, type Running } from './running.js';

const LONG = 'orders/pending/2026-12-17/warehouse-eu-central-1/'.repeat(8);

let nodes: Running[];
let chromium: Awaited<ReturnType<typeof browser>>;

beforeAll(async () => {
  chromium = await browser();
  const first = await running(['start', '--listen', '127.0.0.1:0', '--region', 'eu-central-production'], 1);
  nodes = [first];
  const join = (first.urls[0] as string).replace('http', 'ws');
  for (const region of ['us', 'ap-southeast-production'])
    nodes.push(await running(['start', '--listen', '127.0.0.1:0', '--region', region, '--join', join], 1));
  const db = await connect(join, PATIENT);
  await Promise.all([
    db.collection('orders').set('1', { [LONG]: LONG, b: LONG }),
    db.quantiles('latency').add(12),
    db.register(LONG).set('x'.repeat(500)),
    db.register('<img src=x onerror=alert(1)>').set('<script>alert(1)</script>'),
  ]);
  await db.close();
});

afterAll(async () => {
  await chromium?.stop();
  await Promise.all(nodes.map((node) => node.stop()));
});

describe('the page of a node', () => {
  it.each([320, 390, 512, 768, 1024, 1920])('fits a screen of %i pixels, even with long names', async (width) => {
    const page = await chromium.context.newPage();
    await page.setViewportSize({ width, height: 800 });
    const contents = {
      overview: '[data-list=history] tbody tr >> nth=2',
      cluster: '[data-peer] .live >> nth=1',
      collections: '[data-id]',
      objects: 'pre',
      prompt: 'samp',
      [`data?key=${LONG}`]: 'pre.value',
      data: '[data-key=latency]',
    };
    for (const [address, content] of Object.entries(contents)) {
      await page.goto(`${nodes[0]?.urls[0]}/#/${address}`);
      await page.locator(content).waitFor();
      expect([address, await page.evaluate('document.documentElement.scrollWidth')]).toEqual([address, width]);
    }
    // The name of a type stays on one line.
    const type = page.locator('[data-key=latency] small');
    // The page may replace the element at any moment.
    await vi.waitFor(async () => expect((await type.boundingBox())?.height).toBeLessThan(25));
    await page.close();
  });

  it('reports that its node has stopped, and greys the last known figures', async () => {
    const page = await chromium.context.newPage();
    const last = nodes.at(-1) as Running;
    await page.goto(last.urls[0] as string);
    await page.locator('[role=status][data-mood=good]').waitFor();
    await last.stop();
    await page.locator('[role=status][data-mood=bad]').waitFor();
    await expect.poll(() => page.locator('.body').getAttribute('data-stale')).toBe('');
  });
});
