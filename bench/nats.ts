/** A NATS server with WebSocket, and a client that does as little as the protocol allows, so that it limits nothing. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { WebSocket } from 'ws';
import { freePort } from '../test/processes/free-port.js';

export interface Nats {
  readonly url: string;
  readonly pid: number;
  stop(): void;
}

/** Undefined if nats-server is not installed. */
export async function startNats(): Promise<Nats | undefined> {
  if (spawnSync('nats-server', ['-v']).status !== 0) return undefined;
  const port = await freePort(new Set());
  const folder = mkdtempSync(join(tmpdir(), 'nats-'));
  const settings = `listen: "127.0.0.1:-1"\nwebsocket { listen: "127.0.0.1:${port}", no_tls: true }\n`;
  writeFileSync(join(folder, 'nats.conf'), settings);
  const child = spawn('nats-server', ['-c', join(folder, 'nats.conf')], { stdio: ['ignore', 'ignore', 'pipe'] });
  const stop = (): void => void child.kill('SIGKILL');
  process.once('exit', stop);
  await new Promise<void>((resolve) => {
    child.stderr.on('data', (text: Buffer) => text.includes('Server is ready') && resolve());
  });
  rmSync(folder, { recursive: true });
  return { url: `ws://127.0.0.1:${port}`, pid: child.pid as number, stop };
}

export class NatsClient {
  /** Receives each message, if it is set. */
  onMessage: ((subject: string, payload: string) => void) | undefined;
  readonly #socket: WebSocket;
  readonly #pongs: (() => void)[] = [];
  #rest = '';

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.on('message', (bytes: Buffer) => {
      if (this.onMessage !== undefined || this.#pongs.length > 0) this.#read(bytes.toString('latin1'));
    });
  }

  static async connect(url: string): Promise<NatsClient> {
    const socket = new WebSocket(url);
    await once(socket, 'message');
    socket.send('CONNECT {"verbose":false}\r\n');
    return new NatsClient(socket);
  }

  /** Sends commands, and resolves once the server has handled them. */
  send(commands: string): Promise<void> {
    this.#socket.send(`${commands}PING\r\n`);
    return new Promise((resolve) => this.#pongs.push(resolve));
  }

  close(): void {
    this.#socket.terminate();
  }

  /** The payloads of the benchmark have no line breaks. */
  #read(text: string): void {
    const lines = (this.#rest + text).split('\r\n');
    let i = 0;
    for (; i < lines.length - 1; i++) {
      const line = lines[i] as string;
      if (line === 'PONG') this.#pongs.shift()?.();
      if (!line.startsWith('MSG ')) continue;
      if (i === lines.length - 2) break;
      this.onMessage?.(line.split(' ')[1] as string, lines[++i] as string);
    }
    this.#rest = lines.slice(i).join('\r\n');
  }
}
