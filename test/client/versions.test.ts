import { once } from 'node:events';
import { expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../src/client/index.js';
import { Writer } from '../../src/base/bytes.js';
import { AnswerWriter, readNodeMessage } from '../../src/protocol/answer.js';
import { CLIENT_HELLO } from '../../src/protocol/partitions/frames.js';
import { CLIENT_PROTOCOL, encodeHello } from '../../src/protocol/request.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';

/** Sends a hello with these flags, and returns 'welcome' or the refusal. */
async function answerTo(url, flags, ...prefix) {
  const hello = encodeHello({ version: CLIENT_PROTOCOL, session: 's'.repeat(16), acked: 0, isResumed: false });
  // Two empty strings follow the flags.
  hello[hello.length - 3] = flags;
  const socket = new WebSocket(`${url.replace('http', 'ws')}/client`);
  atTheEnd(() => socket.terminate());
  const answer = new Promise((resolve) => {
    const handlers = { welcome: () => resolve('welcome'), closingError: (...error) => resolve(error.join(': ')) };
    const handler = new Proxy(handlers, { get: (known, name) => known[name] ?? (() => {}) });
    socket.on('message', (bytes) => readNodeMessage(bytes, handler));
  });
  await once(socket, 'open');
  socket.send(Uint8Array.of(...prefix, ...hello));
  return answer;
}

it.each([
  [1, []],
  [2, [CLIENT_HELLO]],
])('a node with %d partitions refuses an old SDK, and names the remedy', async (partitions, prefix) => {
  const url = urlOf(await aNode({ partitions }));
  for (const flags of [0, 8, 8 | 16])
    expect(await answerTo(url, flags, ...prefix)).toMatch(/^UNSUPPORTED_VERSION: .*upgrade it to 0\.10/);
  expect(await answerTo(url, 8 | 16 | 32 | 64, ...prefix)).toBe('welcome');
});

/** Lets all nodes announce this level, or none for 0. */
function announce(level) {
  const FEATURES = 17;
  const spy = vi.spyOn(AnswerWriter.prototype, 'features').mockImplementation(function features() {
    if (level === 0) return;
    // `partsForNewIds` has the same form, a tag and a number.
    const byte = vi.spyOn(Writer.prototype, 'byte').mockImplementationOnce(function tag() {
      byte.mockRestore();
      this.byte(FEATURES);
    });
    this.partsForNewIds(level);
  });
  atTheEnd(() => spy.mockRestore());
}

it.each([
  [0, 1],
  [4, 1],
  [4, 2],
])('the SDK refuses a node of level %d with %d partitions, and names the remedy', async (level, partitions) => {
  const url = urlOf(await aNode({ partitions }));
  announce(level);
  await expect(connect(url)).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    message: expect.stringContaining('upgrade it to 0.10'),
  });
});

it('the SDK works with a node of level 5', async () => {
  const url = urlOf(await aNode());
  announce(5);
  const db = await connect(url);
  atTheEnd(() => db.close());
  await db.counter('calls').increment(2, { id: 'call-7' });
  expect(await db.counter('calls').value()).toBe(2);
});
