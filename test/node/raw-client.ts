/** A client that sends arbitrary messages and records every answer. */
import { once } from 'node:events';
import { vi } from 'vitest';
import { WebSocket } from 'ws';
import { type NodeMessageHandler, readNodeMessage, type Welcome } from '../../src/protocol/answer.js';
import { BatchWriter, CLIENT_PROTOCOL, encodeHello } from '../../src/protocol/request.js';
import { ItemCode } from '../../src/protocol/methods.js';
import { blankOperation, type Operation } from '../../src/protocol/operands.js';
import { atTheEnd } from './nodes.js';

export const SESSION = 'a-session-of-some-length';

type AnswerKind = keyof NodeMessageHandler;
type Answer = readonly [kind: AnswerKind, ...rest: unknown[]];

/** The message without which a node sends no further changes. */
export function receipt(): Uint8Array {
  const batch = new BatchWriter(1, 0, 0);
  batch.item(ItemCode.receipt);
  return batch.finish();
}

export class RawClient {
  readonly socket: WebSocket;
  readonly answers: Answer[] = [];
  largest = 0;

  private constructor(socket: WebSocket) {
    this.socket = socket;
    const handler = new Proxy({} as NodeMessageHandler, {
      get:
        (_, kind) =>
        (...rest: unknown[]) => {
          this.answers.push([kind as AnswerKind, ...rest]);
          if (kind === 'receiptWanted') socket.send(receipt());
        },
    });
    const parts: Uint8Array[] = [];
    socket.on('error', () => undefined);
    socket.on('message', (bytes: Buffer) => {
      this.largest = Math.max(this.largest, bytes.length);
      readNodeMessage(bytes, handler, parts);
    });
  }

  /** Connects and waits for the welcome. */
  static async to(url: string, acked = 0, session = SESSION): Promise<RawClient> {
    const client = await RawClient.returns(url, acked, session);
    await client.hears('welcome');
    return client;
  }

  /** Connects and sends a hello. */
  static async returns(url: string, acked = 0, session = SESSION, token?: string): Promise<RawClient> {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/client`, { maxPayload: 1 << 30 });
    const client = new RawClient(socket);
    atTheEnd(() => socket.terminate());
    await once(socket, 'open');
    socket.send(encodeHello({ version: CLIENT_PROTOCOL, session, acked, isResumed: acked > 0, token }));
    return client;
  }

  get welcome(): Welcome {
    return this.of('welcome')[0]?.[1] as Welcome;
  }

  send(first: number, fill: (batch: BatchWriter) => void, durable = 0): void {
    const batch = new BatchWriter(first, 0, durable);
    fill(batch);
    this.socket.send(batch.finish());
  }

  of(kind: AnswerKind): Answer[] {
    return this.answers.filter((answer) => answer[0] === kind);
  }

  async hears(kind: AnswerKind, times = 1): Promise<void> {
    await vi.waitFor(
      () => {
        if (this.of(kind).length < times) throw new Error(`${kind} was not heard`);
      },
      { timeout: 60_000, interval: 5 },
    );
  }

  /** Breaks the connection. */
  async breaks(): Promise<void> {
    const closed = once(this.socket, 'close');
    this.socket.terminate();
    await closed;
  }
}

export function operation(code: number, targetNumber: number, operands: Partial<Operation> = {}): Operation {
  return { ...blankOperation(), code, targetNumber, ...operands };
}
