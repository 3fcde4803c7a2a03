import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Receiver, Sender } from 'ws';
import { runs } from '../../../../property-tests/runs.js';
import { withShortFrames } from '../../../../src/node/runtime/websocket/short-frames.js';

const [TEXT, BINARY, PING] = [1, 2, 9];
const frameOf = (payload, opcode, fin) =>
  Buffer.concat(Sender.frame(payload, { opcode, fin, mask: true, readOnly: true, rsv1: false }));

/** What ws makes of the bytes, which arrive in reads of these lengths. */
async function received(bytes, reads, maxPayload = 1e6) {
  const tcp = Object.assign(new PassThrough(), { setTimeout: () => ({ setNoDelay() {} }) });
  const receiver = new Receiver({ isServer: true, binaryType: 'fragments', maxPayload });
  const events = [];
  receiver.on('message', (parts, isBinary) => events.push({ parts, isBinary }));
  receiver.on('ping', (ping) => events.push({ ping }));
  withShortFrames(tcp, bytes.subarray(0, reads[0]), maxPayload).pipe(receiver);
  for (let [at, i] = [reads[0], 1]; at < bytes.length; at += reads[i++ % reads.length])
    tcp.write(bytes.subarray(at, at + reads[i % reads.length]));
  tcp.end();
  await once(receiver, 'finish');
  return events;
}

const LENGTHS = fc.oneof(
  fc.constantFrom(0, 1, 125, 126, 32_768, 32_769, 32_768 + 125, 32_768 + 126, 65_535, 65_536),
  fc.nat(150_000),
);

it('keeps the content and order of all messages, however frames and reads divide them', async () => {
  const message = fc.record({
    opcode: fc.constantFrom(TEXT, BINARY),
    frames: fc.array(fc.record({ length: LENGTHS, followsPing: fc.boolean() }), { minLength: 1, maxLength: 3 }),
  });
  const reads = fc.tuple(fc.integer({ min: 1, max: 15 }), fc.integer({ min: 500, max: 70_000 }));
  const property = fc.asyncProperty(fc.array(message, { maxLength: 3 }), reads, async (messages, lengths) => {
    const [wire, expected] = [[], []];
    for (const { opcode, frames } of messages) {
      const payloads = frames.map(({ length }, i) => Buffer.alloc(length, `frame ${i} of ${length};`));
      for (const [i, { followsPing }] of frames.entries()) {
        if (followsPing) wire.push(frameOf(Buffer.from('ping'), PING, true));
        if (followsPing) expected.push('ping');
        wire.push(frameOf(payloads[i], i === 0 ? opcode : 0, i === frames.length - 1));
      }
      expected.push(payloads.join(''));
    }
    const events = await received(Buffer.concat(wire), lengths);
    expect(events.map(({ ping, parts }) => `${ping ?? Buffer.concat(parts)}`)).toEqual(expected);
    expect(events.every(({ ping, isBinary }) => ping ?? isBinary)).toBe(true);
    expect(Math.max(...events.flatMap(({ parts = [] }) => parts.map(({ length }) => length)))).toBeLessThan(32_769);
  });
  await fc.assert(property, runs(100));
});

it('lets ws refuse a message that is too long by its first header', async () => {
  const header = frameOf(Buffer.alloc(200_000), BINARY, true).subarray(0, 14);
  await expect(received(header, [14], 100_000)).rejects.toMatchObject({ code: 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH' });
});
