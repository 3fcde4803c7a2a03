/**
 * The clients that follow the commands of all others (MONITOR). Developers use this to see what a program does.
 *
 * Cost: nothing without a monitor; otherwise each command is written as text for each of them.
 */
import type { Client } from '../connections/client.js';
import type { Request } from '../resp/request.js';

/**
 * Longer requests are shortened. Any client can send megabytes, and their escaped text would take a hundred times as
 * much memory.
 */
const MAX_SHOWN_BYTES = 4096;

/** Characters that have a short form in the texts of Redis. */
const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\\\',
  '"': '\\"',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\u0007': '\\a',
  '\b': '\\b',
};

export class Monitors {
  readonly #clients = new Set<Client>();

  get isEmpty(): boolean {
    return this.#clients.size === 0;
  }

  add(client: Client): void {
    this.#clients.add(client);
  }

  has(client: Client): boolean {
    return this.#clients.has(client);
  }

  remove(client: Client): void {
    this.#clients.delete(client);
  }

  /** Shows a command that is about to be executed. */
  show(caller: Client, request: Request): void {
    const words: string[] = [];
    let bytesLeft = MAX_SHOWN_BYTES;
    for (let i = 0; i < request.count && bytesLeft > 0; i++) {
      const bytes = request.bytesAt(i);
      const omission = bytes.length > bytesLeft ? `... (${bytes.length} bytes)` : '';
      words.push(quoted(bytes.subarray(0, bytesLeft)) + omission);
      // One more for the space between two arguments.
      bytesLeft -= bytes.length + 1;
    }
    if (words.length < request.count) words.push(`... (${request.count - words.length} more arguments)`);
    this.showText(caller, words.join(' '));
  }

  /** Sends a line to all monitors: the time, the database and address of `caller`, and the text. */
  showText(caller: Client, text: string): void {
    const seconds = (Date.now() / 1000).toFixed(6);
    const source = caller.isInScript ? 'lua' : caller.connection.address;
    const line = `${seconds} [${caller.database} ${source}] ${text}`;
    for (const client of this.#clients) client.connection.push((reply) => reply.status(line));
  }
}

/** Formats bytes as a quoted string. Bytes outside printable ASCII are escaped, as in `\x0f`. */
function quoted(bytes: Buffer): string {
  const text = bytes.toString('latin1').replaceAll(/[\\"]|[^ -~]/g, (character) => {
    return ESCAPES[character] ?? `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
  });
  return `"${text}"`;
}
