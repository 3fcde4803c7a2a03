/** A Redis client that sends any bytes and returns each reply as plain data. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { atTheEnd } from '../../nodes.js';

export type Reply = string | number | null | Error | readonly Reply[];

export class RawClient {
  readonly socket: Socket;
  #received: Buffer = Buffer.alloc(0);
  /** The free space directly after `#received`, so that a long reply is not copied again for each of its pieces. */
  #room: Buffer = Buffer.alloc(0);
  #arrived: (() => void) | undefined;

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on('data', (bytes: Buffer) => {
      this.#append(bytes);
      this.#arrived?.();
    });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.#arrived?.());
  }

  #append(bytes: Buffer): void {
    const { length } = this.#received;
    if (bytes.length > this.#room.length) {
      this.#received = Buffer.concat([this.#received], 2 * length + bytes.length);
      this.#room = this.#received.subarray(length);
    }
    this.#room = this.#room.subarray(bytes.copy(this.#room));
    this.#received = Buffer.from(this.#received.buffer, this.#received.byteOffset, length + bytes.length);
  }

  /** @param url of the node, or of any port */
  static async open(url: string): Promise<RawClient> {
    const socket = connect(Number(new URL(url).port), '127.0.0.1');
    atTheEnd(() => void socket.destroy());
    await once(socket, 'connect');
    return new RawClient(socket);
  }

  /** Sends a command, and returns its reply. */
  async call(...parts: readonly (string | Uint8Array)[]): Promise<Reply> {
    this.send(requestOf(parts));
    return this.reply();
  }

  send(bytes: string | Uint8Array): void {
    this.socket.write(bytes);
  }

  /** The next reply. Fails if the node closes the connection before. */
  async reply(): Promise<Reply> {
    for (;;) {
      const parsed = replyAt(this.#received, 0);
      if (parsed !== undefined) {
        this.#received = this.#received.subarray(parsed.end);
        return parsed.reply;
      }
      if (this.socket.destroyed || this.socket.readableEnded) throw new Error('the node closed the connection');
      await new Promise<void>((resolve) => (this.#arrived = resolve));
    }
  }
}

export function requestOf(parts: readonly (string | Uint8Array)[]): Buffer {
  if (parts.every((part) => typeof part === 'string'))
    return Buffer.from(
      `*${parts.length}\r\n${parts.map((part) => `$${Buffer.byteLength(part)}\r\n${part}\r\n`).join('')}`,
    );
  const all = parts.flatMap((part) => [`$${Buffer.byteLength(part)}\r\n`, part, '\r\n']);
  return Buffer.concat([`*${parts.length}\r\n`, ...all].map((part) => Buffer.from(part as string)));
}

/** The reply at a position, and its end; undefined if it is incomplete. */
function replyAt(bytes: Buffer, at: number): { readonly reply: Reply; readonly end: number } | undefined {
  const line = bytes.indexOf('\r\n', at);
  if (line < 0) return undefined;
  const text = bytes.toString('utf8', at + 1, line);
  const end = line + 2;
  switch (String.fromCharCode(bytes[at] as number)) {
    case '+':
      return { reply: text, end };
    case '-':
      return { reply: new Error(text), end };
    case ':':
      return { reply: Number(text), end };
    case '$': {
      const length = Number(text);
      if (length < 0) return { reply: null, end };
      if (bytes.length < end + length + 2) return undefined;
      return { reply: bytes.toString('utf8', end, end + length), end: end + length + 2 };
    }
    case '_':
      return { reply: null, end };
    case '%':
      return itemsAt(bytes, end, 2 * Number(text));
    default:
      return Number(text) < 0 ? { reply: null, end } : itemsAt(bytes, end, Number(text));
  }
}

function itemsAt(bytes: Buffer, start: number, count: number): ReturnType<typeof replyAt> {
  const items: Reply[] = [];
  let end = start;
  for (let i = 0; i < count; i++) {
    const item = replyAt(bytes, end);
    if (item === undefined) return undefined;
    items.push(item.reply);
    end = item.end;
  }
  return { reply: items, end };
}
