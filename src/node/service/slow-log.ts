/**
 * The slow log: the last commands of clients that took longer than a threshold, with the key, but without any values.
 *
 * It costs nothing for small additions, which are fast and therefore not timed, unless the threshold is below a
 * millisecond. All others are timed: reads, removals, large writes, and those that work in steps. The duration is the
 * time from the beginning of the command to its end. It includes pauses in which other clients were served, but not the
 * wait before the command began.
 */
import type { Latency } from './activity.js';
import type { SlowCommand, SlowCommands } from './slow-commands.js';
import { operationName } from './operation-codes.js';
import type { Steps } from '../../base/steps.js';
import { MAX_KEY_BYTES } from '../../base/limits.js';
import { readFields } from '../../protocol/collections.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';

/** Number of commands that the log keeps. */
export const MAX_COMMANDS = 128;
/** A small write is assumed to take less time than this. */
const SMALL_WRITE_MS = 1;
/** Commands that are timed after each call of `sampleLatency`, and how many of their durations are kept. */
const NEW_SAMPLES = 100;
const MAX_SAMPLES = 500;

const { find, findUnique, count, explain, ids, totals, keys, version, ttl, settings } = Op.store;
/** The operand of the first has the `name` of a collection or a `prefix`. That of the others is a key or a prefix. */
const QUERIES: readonly number[] = [find, findUnique, count, explain, ids, totals];
const READS_OF_KEYS: readonly number[] = [keys, version, ttl, settings];

/** The collection, prefix or key in the operand of a read of the store. For other operations, their `key`. */
export function subjectOf(operation: Operation, key: string): string {
  let subject = READS_OF_KEYS.includes(operation.code) ? operation.value : key;
  try {
    const fields = QUERIES.includes(operation.code) ? readFields(operation) : {};
    subject = fields['name'] ?? fields['prefix'] ?? subject;
  } catch {
    // The operation itself reports its malformed operand.
  }
  return typeof subject === 'string' && subject.length <= MAX_KEY_BYTES ? subject : key;
}

export class SlowLog {
  /** Commands that take at least this long are logged. Can change while the node runs. */
  thresholdMs: number;
  /** In the order in which they ended. */
  readonly #commands: SlowCommand[] = [];
  #count = 0;
  readonly #samples: number[] = [];
  #wantedSamples = 0;

  constructor(thresholdMs: number) {
    this.thresholdMs = thresholdMs;
  }

  /** Whether even small writes must be timed: for a sample, or because the threshold is so low. */
  get timesSmallWrites(): boolean {
    return this.thresholdMs < SMALL_WRITE_MS || this.#wantedSamples > 0;
  }

  /** Returns the latency in the samples so far, and begins another. So nothing is timed while nobody asks. */
  sampleLatency(): Latency | undefined {
    this.#wantedSamples = NEW_SAMPLES;
    this.#samples.splice(0, this.#samples.length - MAX_SAMPLES);
    const sorted = this.#samples.toSorted((a, b) => a - b);
    const at = (share: number): number => sorted[Math.floor(share * sorted.length)] as number;
    return sorted.length === 0 ? undefined : { medianMs: at(0.5), p99Ms: at(0.99) };
  }

  /**
   * Adds an operation that has just ended, if it was slow.
   * @param code the number of its method
   * @param from the address of the client
   */
  note(code: number, key: string, durationMs: number, from: string): void {
    if (this.#wantedSamples > 0) {
      this.#wantedSamples--;
      this.#samples.push(durationMs);
    }
    if (durationMs < this.thresholdMs) return;
    this.#count++;
    const at = Math.round(Date.now() - durationMs);
    this.#commands.push({ at, durationMs: Math.round(durationMs * 1000) / 1000, ...operationName(code), key, from });
    if (this.#commands.length > MAX_COMMANDS) this.#commands.shift();
  }

  /** Like `note`. A query is logged with its collection or prefix. */
  noteOperation(operation: Operation, key: string, durationMs: number, from: string): void {
    this.note(operation.code, durationMs < this.thresholdMs ? key : subjectOf(operation, key), durationMs, from);
  }

  /** Runs the steps of an operation, and notes it when they end. */
  *timeSteps<T>(steps: Steps<T>, code: number, key: string, from: string, began: number = performance.now()): Steps<T> {
    try {
      return yield* steps;
    } finally {
      this.note(code, key, performance.now() - began, from);
    }
  }

  clear(): void {
    this.#commands.length = 0;
  }

  /** Number of slow commands since the node started. */
  get count(): number {
    return this.#count;
  }

  get status(): SlowCommands {
    return { thresholdMs: this.thresholdMs, count: this.#count, commands: this.#commands.toReversed() };
  }
}
