import { once } from 'node:events';
import { type AddressInfo, connect, createServer, Socket } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import { DirectSocket } from '../../../../src/node/runtime/private-apis/node/direct-socket.js';
import { atTheEnd } from '../../nodes.js';

/** Both ends of a connection. */
async function aConnection(): Promise<{ client: Socket; accepted: Socket }> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [accepted] = (await once(server, 'connection')) as [Socket];
  server.close();
  atTheEnd(() => [client, accepted].forEach((socket) => socket.destroy()));
  return { client, accepted };
}

/** Sends each text after the one before has arrived. Returns what was received, and how much of it through the stream. */
async function exchange(client: Socket, accepted: Socket, texts: readonly string[]): Promise<[string[], number]> {
  const received: Buffer[] = [];
  let arrived = (): void => undefined;
  const direct = new DirectSocket(accepted, (bytes) => {
    received.push(bytes);
    arrived();
  });
  const streamed = vi.fn<() => void>();
  accepted.on('data', streamed);
  for (const text of texts) {
    client.write(text);
    await new Promise<void>((resolve) => (arrived = resolve));
  }
  direct.write(Buffer.from('reply'));
  expect(String(await once(client, 'data'))).toBe('reply');
  return [received.map(String), streamed.mock.calls.length];
}

describe('a direct socket', () => {
  const TEXTS = ['first', 'second', 'third'.repeat(100), 'fourth'];

  it('bypasses the streams, and leaves received bytes as they are', async () => {
    const { client, accepted } = await aConnection();
    expect(await exchange(client, accepted, TEXTS)).toEqual([TEXTS, 1]);
    expect(accepted.bytesWritten).toBe(0);
  });

  it('uses the streams of another kind of socket, such as one with TLS', async () => {
    const { client, accepted } = await aConnection();
    Object.setPrototypeOf(accepted, class extends Socket {}.prototype);
    expect(await exchange(client, accepted, TEXTS)).toEqual([TEXTS, TEXTS.length]);
    expect(accepted.bytesWritten).toBe('reply'.length);
  });

  it('keeps the order of bytes that the system does not accept at once', async () => {
    const { client, accepted } = await aConnection();
    const direct = new DirectSocket(accepted, () => undefined);
    const sent: Buffer[] = [];
    const send = (): boolean => direct.write(sent[sent.push(Buffer.alloc(300_000, sent.length)) - 1] as Buffer);
    while (send() && sent.length < 200);
    expect(accepted.writableLength).toBeGreaterThan(0);
    // The system has room again, while the stream still has bytes.
    client.once('data', () => {
      send();
      accepted.end();
    });
    const received: Buffer[] = [];
    await once(
      client.on('data', (bytes: Buffer) => received.push(bytes)),
      'end',
    );
    expect(Buffer.concat(received).equals(Buffer.concat(sent))).toBe(true);
  });

  it('does not keep a large buffer for a few bytes that have to wait', async () => {
    const { accepted } = await aConnection();
    const direct = new DirectSocket(accepted, () => undefined);
    const block = Buffer.alloc(256 << 10);
    while (accepted.writableLength === 0) direct.write(block);
    const write = vi.spyOn(accepted, 'write');
    direct.write(block.subarray(0, 30));
    expect((write.mock.calls[0]![0] as Buffer).buffer.byteLength).toBe(30);
  });

  it('leaves the error of a broken connection to the socket', async () => {
    const { client, accepted } = await aConnection();
    const direct = new DirectSocket(accepted, () => undefined);
    accepted.pause();
    await new Promise((resolve) => (client.connecting ? client.once('connect', resolve) : resolve(undefined)));
    client.resetAndDestroy();
    for (let i = 0; i < 1000 && direct.write(Buffer.from('reply')); i++);
    expect(await once(accepted, 'error')).toMatchObject([{ code: expect.stringMatching(/^(?:EPIPE|ECONNRESET)$/) }]);
  });
});
