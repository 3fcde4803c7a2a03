/**
 * The memory of this process and of its machine, as the operating system reports it.
 *
 * Linux reports these values in files. A process that has reached its limit of open files cannot read them. It then
 * continues with the last values, so that too many connections do not end a node.
 *
 * The reported limits exclude a reserve. A node temporarily exceeds its limit while it transfers its data to a joining
 * node, and the system kills a process that outgrows its container. Without the reserve, failures would cascade: the
 * killed node restarts and needs a transfer itself, which kills the next node.
 *
 * With `--threads`, each thread sees its part of the process, and an equal share of the limits.
 *
 * Cost: 20 µs, and a read of each limit of the control groups.
 */
import { freemem, platform, totalmem } from 'node:os';
import { ControlGroups } from '../runtime/control-groups.js';
import { ownPartOf, thisThread } from '../runtime/this-thread.js';

export interface SystemMemory {
  /** Memory of this process. */
  readonly processBytes: number;
  /** The memory limit of the container, or else the memory of the machine; without the reserve. */
  readonly limitBytes: number;
  /** Like `limitBytes`, but at most what other processes leave free. */
  readonly availableBytes: number;
}

/**
 * The reserve is this share of the memory. It is capped, because a transfer's overhead grows more slowly than the data.
 */
const RESERVE_SHARE = 0.25;
const MAX_RESERVE_BYTES = 1 << 30;
/** The reserve leaves at least this much, so that a node in the smallest container still accepts writes. */
const LEAST_LIMIT_BYTES = 128 << 20;

const groups = new ControlGroups();

/** The last values, for a process that cannot read new ones. */
let last: SystemMemory | undefined;

/** Returns the current values, or the last ones if reading fails. Throws only if no call has succeeded yet. */
export function systemMemory(): SystemMemory {
  try {
    // Called first, because it throws without a free file descriptor. The other functions would return wrong values.
    const processBytes = process.memoryUsage.rss();
    const limit = totalBytes();
    const available = Math.min(limit, processBytes + unusedBytes());
    const shareOf = (bytes: number): number => Math.floor(withoutReserve(bytes) / thisThread.count);
    last = { processBytes: ownPartOf(processBytes), limitBytes: shareOf(limit), availableBytes: shareOf(available) };
  } catch (error) {
    if (last === undefined) throw error;
  }
  return last;
}

/** A new reading of `processBytes` alone, which opens one file instead of several. */
export function residentBytes(): number {
  try {
    return ownPartOf(process.memoryUsage.rss());
  } catch {
    return systemMemory().processBytes;
  }
}

/** The `limitBytes` of the last reading, which a running node repeats every second. */
export function systemLimit(): number {
  return (last ?? systemMemory()).limitBytes;
}

function withoutReserve(bytes: number): number {
  const reserve = Math.min(bytes * RESERVE_SHARE, MAX_RESERVE_BYTES);
  return Math.max(Math.floor(bytes - reserve), Math.min(bytes, LEAST_LIMIT_BYTES));
}

/** The free memory of the machine. On macOS, `freemem` omits memory that is available at once, so the total is used. */
function unusedBytes(): number {
  return platform() === 'darwin' ? totalmem() : freemem();
}

/** The memory limit of the container, or else the memory of the machine. */
export function totalBytes(): number {
  const constrained = process.constrainedMemory();
  return Math.min(constrained > 0 ? constrained : Infinity, groups.memoryLimit(), totalmem());
}
