/** Small buffers that are kept for clients must not keep the pools of Node.js, which no budget counts. */
import { expect, it, vi } from 'vitest';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { Client, type ClientConnection } from '../../../../src/node/frontends/redis/connections/client.js';
import { RequestReader } from '../../../../src/node/frontends/redis/resp/request-reader.js';
import { Scripts } from '../../../../src/node/frontends/redis/scripts/scripts.js';

/** Does what the requests of other clients do between two commands. */
function useUpPool(): void {
  for (let i = 0; i < 4; i++) Buffer.allocUnsafe(Buffer.poolSize / 4);
}

it('a transaction that arrives slowly keeps one pool', () => {
  const client = new Client(1, {} as ClientConnection);
  const reader = new RequestReader();
  client.queue = [];
  for (let i = 0; i < 10; i++) {
    reader.add(Buffer.from(`INCR ${i}\r\n`));
    reader.next();
    client.enqueue(reader.request);
    useUpPool();
  }
  expect(client.queue.map((request) => request.text(1)).join('')).toBe('0123456789');
  expect(client.queue.reduce((sum, { bytes }) => sum + bytes.buffer.byteLength, 0)).toBeLessThan(2 * Buffer.poolSize);
});

it('a script keeps only its own text', async () => {
  const scripts = new Scripts(silentLog, 16 << 20);
  await vi.waitUntil(() => scripts.isReady());
  const hash = scripts.add('', Buffer.from('return 1'));
  expect(scripts.textOf(hash).buffer.byteLength).toBe('return 1'.length);
});
