/**
 * HEARTBEAT: clocks for measuring the round trip, and the sender's progress and memory use (membership/heartbeats.ts).
 *
 * Example: A sends a heartbeat at 100. B receives it, and sends its next one 30 ms later, with `echo` 100 and
 * `heldMs` 30. A receives that at 170, so the round trip took 170 − 100 − 30 = 40 ms.
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { HEARTBEAT, readDot } from './message.js';

/** The largest time that a Date can hold, in milliseconds since 1970. */
const MAX_WALL = 8.64e15;

/** The memory use of a node. */
export interface MemoryReport {
  /** Used share of the memory, from 0 to 1. */
  readonly share: number;
  /** Whether the node is short of memory. Then all members refuse writes that need more. */
  readonly isFull: boolean;
}

/** The sender's progress, as reported by a heartbeat. */
export interface Report {
  /** The number of the sender's last write. */
  readonly dot: number;
  /** The sender's wall clock, in milliseconds since 1970. */
  readonly wall: number;
  /** Upper limit of the number of keys that the receiver lacks. */
  readonly lackedKeys: number;
  readonly memory: MemoryReport;
}

/** One byte encodes a `MemoryReport`: this bit is `isFull`, and the lower seven bits are the used percentage. */
const IS_FULL = 128;

export interface Heartbeat {
  /** The sender's monotonic clock, in milliseconds. Only the sender interprets it, when it returns as `echo`. */
  readonly sentAt: number;
  /** `sentAt` of the last heartbeat that the sender has received; 0 if there was none. */
  readonly echo: number;
  /** The time since the sender received that heartbeat. */
  readonly heldMs: number;
  readonly report: Report;
}

export function writeHeartbeat(beat: Heartbeat): Uint8Array {
  const w = new Writer();
  w.byte(HEARTBEAT);
  w.uint(Math.max(0, Math.floor(beat.sentAt)));
  w.uint(Math.max(0, Math.floor(beat.echo)));
  w.uint(Math.max(0, Math.floor(beat.heldMs)));
  w.uint(beat.report.dot);
  w.uint(beat.report.wall);
  w.uint(beat.report.lackedKeys);
  const { share, isFull } = beat.report.memory;
  w.byte(Math.min(100, Math.round(100 * share)) | (isFull ? IS_FULL : 0));
  return w.finish();
}

export function readHeartbeat(r: Reader): Heartbeat {
  const [sentAt, echo, heldMs] = [r.uint(), r.uint(), r.uint()];
  const report = { dot: readDot(r), wall: r.uint(), lackedKeys: r.uint(), memory: readMemory(r) };
  if (report.wall > MAX_WALL) throw new MerganserError('MALFORMED_MESSAGE', 'a time is out of range');
  return { sentAt, echo, heldMs, report };
}

function readMemory(r: Reader): MemoryReport {
  const byte = r.byte();
  const percent = byte & ~IS_FULL;
  if (percent > 100) throw new MerganserError('MALFORMED_MESSAGE', `a peer uses ${percent} % of its memory`);
  return { share: percent / 100, isFull: (byte & IS_FULL) !== 0 };
}
