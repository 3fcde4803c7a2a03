import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { limitPauses } from '../../../src/node/frontends/admin/download.js';
import { ManualTimers } from '../manual-timers.js';

it('a download ends if it is not read for a minute, and releases its content', async () => {
  const timers = new ManualTimers();
  let isOpen = true;
  const content = async function* (): AsyncGenerator<Uint8Array> {
    try {
      for (;;) yield new Uint8Array(1);
    } finally {
      isOpen = false;
    }
  };
  const download = limitPauses(content(), timers);
  for (let i = 0; i < 3; i++) {
    expect(await download.next()).toMatchObject({ done: false });
    timers.pass(59_000);
  }
  expect(isOpen).toBe(true);
  timers.pass(1000);
  await expect(download.next()).rejects.toMatchObject({ code: 'TIMEOUT' });
  expect(isOpen).toBe(false);
  expect(timers.size).toBe(0);
});

it('a download continues while a long part is read at 10 kB/s', async () => {
  const timers = new ManualTimers();
  const content = [randomBytes(2_000_000), randomBytes(10)];
  const received: Uint8Array[] = [];
  for await (const part of limitPauses(Readable.from(content), timers)) {
    received.push(part);
    timers.pass(part.length / 10);
  }
  expect(Buffer.concat(received).equals(Buffer.concat(content))).toBe(true);
});
