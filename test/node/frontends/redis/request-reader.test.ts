import { expect, it } from 'vitest';
import { RequestReader } from '../../../../src/node/frontends/redis/resp/request-reader.js';
import { itAtSize } from '../../../at-size.js';

itAtSize('a request in small pieces costs little more than one in a single piece', () => {
  const long = Buffer.alloc(16 << 20, 'x');
  const pieces = 1000;
  const reader = new RequestReader();
  reader.add(Buffer.concat([Buffer.from(`*${pieces + 1}\r\n$${long.length}\r\n`), long, Buffer.from('\r\n')]));
  expect(reader.next()).toBe(false);
  const before = process.cpuUsage();
  for (let i = 0; i < pieces; i++) {
    reader.add(Buffer.from('$1\r'));
    expect(reader.next()).toBe(false);
    reader.add(Buffer.from('\na\r\n'));
    expect(reader.next()).toBe(i === pieces - 1);
  }
  const used = process.cpuUsage(before);
  for (let i = 0; i < pieces / 10; i++) Buffer.from(long);
  const copies = process.cpuUsage(before);
  expect(used.user + used.system).toBeLessThan((copies.user + copies.system) / 2);
  expect(reader.request.count).toBe(pieces + 1);
  expect(reader.request.text(pieces)).toBe('a');
});

it('finds the same requests and mistakes, whether the bytes arrive at once or one by one', () => {
  const bytes = Buffer.from(
    '*2\r\n$3\r\nGET\r\n$11\r\nhello world\r\n*1\r\n$4\r\nPING\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$0\r\n\r\n',
  );
  expect(requestsIn([bytes])).toEqual([['GET', 'hello world'], ['PING'], ['SET', 'k', '']]);
  for (let at = 0; at < bytes.length; at++)
    for (const byte of Buffer.from('*$\r\n0159-x: ')) {
      const changed = Buffer.from(bytes);
      changed[at] = byte;
      const single = Array.from(changed, (_, i) => changed.subarray(i, i + 1));
      expect(requestsIn([changed])).toEqual(requestsIn(single));
    }
});

it('counts the memory of a large request until it is done, and then keeps none of it', () => {
  const reader = new RequestReader();
  reader.add(Buffer.from(`*10000\r\n${'$0\r\n\r\n'.repeat(10_000)}`));
  expect(reader.next()).toBe(true);
  expect(reader.heldBytes).toBeGreaterThan(10_000 * (6 + 16));
  expect(reader.next()).toBe(false);
  expect([reader.heldBytes, reader.request.bytes.length, reader.request.ends.length]).toEqual([0, 0, 0]);
});

it('does not keep each short piece of an argument by itself', () => {
  const reader = new RequestReader();
  reader.add(Buffer.from('*1\r\n$100\r\n'));
  expect(reader.next()).toBe(false);
  const first = Buffer.from('a');
  for (const piece of [first, ...Array.from({ length: 99 }, () => Buffer.from('a'))]) reader.add(piece);
  // The reader has copied the piece by now.
  first.fill('b');
  reader.add(Buffer.from('\r\n'));
  expect([reader.next(), reader.request.text(0)]).toEqual([true, 'a'.repeat(100)]);
});

it('joins a long request in several calls, between which further bytes can arrive', () => {
  const long = Buffer.alloc(9 << 20, 'abcdefg');
  const reader = new RequestReader();
  reader.add(Buffer.concat([Buffer.from(`PING\r\n*2\r\n$${long.length}\r\n`), long, Buffer.from('\r\n')]));
  expect([reader.next(), reader.next()]).toEqual([true, false]);
  reader.add(Buffer.from('$1\r\na\r\n'));
  expect([reader.next(), reader.isJoining]).toEqual([false, true]);
  reader.add(Buffer.from('QUIT\r\n'));
  expect([reader.next(), reader.next()]).toEqual([false, true]);
  expect([reader.request.bytesAt(0).equals(long), reader.request.text(1)]).toEqual([true, 'a']);
  expect([reader.next(), reader.request.text(0), reader.isJoining]).toEqual([true, 'QUIT', false]);
});

it('refuses a request over the limit before its content arrives', () => {
  const announce = (name: string, bytes: number): unknown =>
    requestsIn([Buffer.from(`*4\r\n$7\r\n${name}\r\n$1\r\nk\r\n$1\r\n0\r\n$${bytes}\r\n`)]);
  expect(announce('Restore', 64 << 20)).toEqual([]);
  expect(announce('RESTORE', 66 << 20)).toEqual(['ERR Protocol error: too big request']);
  expect(announce('HINCRBY', 67 << 20)).toEqual(['ERR Protocol error: invalid bulk length']);
});

/** The arguments of all complete requests, and the message of the error that ends them. */
function requestsIn(pieces: readonly Buffer[]): (string | string[])[] {
  const reader = new RequestReader();
  const found: (string | string[])[] = [];
  try {
    for (const piece of pieces) {
      reader.add(piece);
      while (reader.next()) {
        const { request } = reader;
        found.push(Array.from({ length: request.count }, (_, i) => request.text(i)));
      }
    }
  } catch (error) {
    found.push((error as Error).message);
  }
  return found;
}
