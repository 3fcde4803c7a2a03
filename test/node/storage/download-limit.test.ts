/** Tests which backups and exports a node admits when many run at once. */
import { beforeEach, expect, it, vi } from 'vitest';
import { DownloadLimit } from '../../../src/node/storage/download-limit.js';
import { nextTurn } from '../../next-turn.js';

let now: number;
let open: number;
let limit: DownloadLimit;

beforeEach(() => {
  now = 0;
  open = 0;
  limit = new DownloadLimit('exports');
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  return () => clock.mockRestore();
});

async function* content(): AsyncGenerator<Uint8Array, void, undefined> {
  const part = new Uint8Array(1_000_000);
  open++;
  try {
    for (;;) yield part;
  } finally {
    open--;
  }
}

const admit = (): ReturnType<typeof content> => limit.admit(content());

it('a download has its place before its first read, until it is closed or abandoned', async () => {
  const [first] = Array.from({ length: 8 }, admit);
  expect(admit).toThrow('is writing 8 exports');
  await first?.return();
  admit();
  expect(admit).toThrow('is writing 8 exports');
  now += 61_000;
  expect(admit).not.toThrow();
});

it('a new download replaces the slowest one, and none that is read at 1 MB/s', async () => {
  const downloads = Array.from({ length: 8 }, admit);
  const read = async (parts: number, pauseMs: number): Promise<void> => {
    for (let i = 0; i < parts; i++) {
      now += pauseMs;
      for (const download of downloads) await download.next();
    }
  };
  await read(100, 1000);
  expect(admit).toThrow('is writing 8 exports');
  await read(3, 30_000);
  const slowest = downloads.pop();
  await read(1, 0);
  admit();
  await nextTurn();
  expect(open).toBe(7);
  await expect(slowest?.next()).rejects.toMatchObject({ code: 'OVER_BUDGET' });
  await read(1, 0);
});
