/**
 * The least that a server in Node.js must do for `redis-benchmark`, as an upper bound for the speed of a node. It knows
 * only GET, SET and INCR with short keys and values, checks nothing, and has neither expiry nor replication. It uses
 * the sockets of a node and creates no strings. It runs as a process of its own, and prints its port.
 */
import { type AddressInfo, createServer } from 'node:net';
import { DirectSocket } from '../src/node/runtime/private-apis/node/direct-socket.js';

/** A hash table with linear probing. An entry has a key and a value, each after a byte with its length. */
const ENTRIES = 1 << 16;
const ENTRY_BYTES = 32;
const VALUE_OFFSET = 24;
const table = new Uint8Array(ENTRIES * ENTRY_BYTES);
/** INCR keeps a number in the place of the value. */
const numbers = new Int32Array(table.buffer);

const [CR, LF, ZERO, G, S, I, DOLLAR, COLON] = [13, 10, 48, 71, 83, 73, 36, 58];
const OK = Buffer.from('+OK');
const UNKNOWN = Buffer.from('-ERR unknown command');

let replies = Buffer.allocUnsafeSlow(1 << 20);
let size = 0;
/** Where the arguments of the present request begin, and their lengths. */
const starts = new Int32Array(9);
const lengths = new Int32Array(9);

/** Reads the request that begins at `from`. Returns its end, or -1 if it is incomplete. */
function parse(input: Buffer, from: number): number {
  let at = from + 4;
  if (at > input.length) return -1;
  const count = (input[from + 1] as number) - ZERO;
  for (let i = 0; i < count; i++) {
    let length = 0;
    for (at++; at < input.length && input[at] !== CR; at++) length = length * 10 + (input[at] as number) - ZERO;
    starts[i] = at + 2;
    lengths[i] = length;
    at += length + 4;
  }
  return at > input.length ? -1 : at;
}

/** Copies an argument into the table. */
function keep(input: Buffer, argument: number, at: number): void {
  const start = starts[argument] as number;
  const length = lengths[argument] as number;
  table[at] = length;
  for (let i = 0; i < length; i++) table[at + 1 + i] = input[start + i] as number;
}

/** Returns the position of the value of the request's key. Creates the entry if there is none. */
function findValue(input: Buffer): number {
  const start = starts[1] as number;
  const length = lengths[1] as number;
  let hash = 0;
  for (let i = 0; i < length; i++) hash = Math.imul(hash ^ (input[start + i] as number), 0x01000193);
  for (hash ^= hash >>> 15; ; hash++) {
    const at = (hash & (ENTRIES - 1)) * ENTRY_BYTES;
    if (table[at] === 0) keep(input, 1, at);
    let same = 0;
    while (same < length && table[at + 1 + same] === input[start + same]) same++;
    if (same === length && table[at] === length) return at + VALUE_OFFSET;
  }
}

function writeLine(bytes: Uint8Array, start: number, length: number): void {
  for (let i = 0; i < length; i++) replies[size++] = bytes[start + i] as number;
  replies[size++] = CR;
  replies[size++] = LF;
}

function writeDigits(n: number): void {
  if (n >= 10) writeDigits((n / 10) | 0);
  replies[size++] = ZERO + (n % 10);
}

function writeNumber(type: number, n: number): void {
  replies[size++] = type;
  writeDigits(n);
  writeLine(table, 0, 0);
}

function execute(input: Buffer): void {
  const initial = input[starts[0] as number];
  if (initial === G) {
    const at = findValue(input);
    writeNumber(DOLLAR, table[at] as number);
    writeLine(table, at + 1, table[at] as number);
  } else if (initial === S) {
    keep(input, 2, findValue(input));
    writeLine(OK, 0, OK.length);
  } else if (initial === I) {
    const at = findValue(input) >> 2;
    numbers[at] = (numbers[at] as number) + 1;
    writeNumber(COLON, numbers[at]);
  } else writeLine(UNKNOWN, 0, UNKNOWN.length);
}

const server = createServer({ noDelay: true }, (socket) => {
  let rest: Buffer | undefined;
  socket.on('error', () => socket.destroy());
  const direct = new DirectSocket(socket, (bytes) => {
    const input = rest === undefined ? bytes : Buffer.concat([rest, bytes]);
    let at = 0;
    for (let end = parse(input, at); end >= 0; end = parse(input, at)) {
      execute(input);
      at = end;
    }
    rest = at < input.length ? input.subarray(at) : undefined;
    if (!direct.write(replies.subarray(0, size))) replies = Buffer.allocUnsafeSlow(replies.length);
    size = 0;
  });
}).listen(0, '127.0.0.1', () => console.log(`${(server.address() as AddressInfo).port}`));
