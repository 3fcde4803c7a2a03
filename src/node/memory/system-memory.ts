/**
 * The memory of this process and of its machine, as the operating system reports it.
 *
 * Linux reports these values in files. A process that has reached its limit of open files cannot read them. It then
 * continues with the last values, so that too many connections do not end a node.
 *
 * A node leaves a reserve, because its process exceeds its limit for a while during a transfer to a joining node, and
 * the system ends a process that exceeds its container. Each restart would cause another transfer, and end the next node.
 *
 * Cost: 20 µs.
 */
import { freemem, platform, totalmem } from 'node:os';

export interface SystemMemory {
  /** Memory of this process. */
  readonly processBytes: number;
  /** The memory limit of the container, or else the memory of the machine; without the reserve. */
  readonly limitBytes: number;
  /** Like `limitBytes`, but at most what other processes leave free. */
  readonly availableBytes: number;
}

/** The reserve is this share of the memory, up to a maximum: the excess grows more slowly than the data. */
const RESERVE_SHARE = 0.25;
const MAX_RESERVE_BYTES = 1 << 30;
/** The reserve leaves at least this much, so that a node in the smallest container still accepts writes. */
const LEAST_LIMIT_BYTES = 128 << 20;

/** The last values, for a process that cannot read new ones. */
let last: SystemMemory | undefined;

/** Errors: those of the system if the first call fails. */
export function systemMemory(): SystemMemory {
  try {
    // Called first, because it throws without a free file descriptor. The other functions would return wrong values.
    const processBytes = process.memoryUsage.rss();
    const limit = totalBytes();
    const available = Math.min(limit, processBytes + unusedBytes());
    last = { processBytes, limitBytes: withoutReserve(limit), availableBytes: withoutReserve(available) };
  } catch (error) {
    if (last === undefined) throw error;
  }
  return last;
}

function withoutReserve(bytes: number): number {
  const reserve = Math.min(bytes * RESERVE_SHARE, MAX_RESERVE_BYTES);
  return Math.max(Math.floor(bytes - reserve), Math.min(bytes, LEAST_LIMIT_BYTES));
}

/** On macOS, `freemem` omits memory that can be used at once. */
function unusedBytes(): number {
  return platform() === 'darwin' ? totalmem() : freemem();
}

/** The memory limit of the container, or else the memory of the machine. */
export function totalBytes(): number {
  const constrained = process.constrainedMemory();
  return constrained > 0 ? Math.min(constrained, totalmem()) : totalmem();
}
