/**
 * The clients of a chaos run with partitions. They send HTTP requests to any node, and never repeat a write. Each write
 * has a key of its own, so a count of 0 after an acknowledgement is a loss, and 2 is a write that the nodes repeated.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../src/testing/random.js';
import { COUNTED_WRITES, type CountedWrite, countIn } from './partition-writes.js';

/** All copies have the first keys before the faults begin. */
const FIRST_KEYS = 100;
const PAUSE_MS = 50;
const TIMEOUT_MS = 15_000;

export class PartitionClients {
  readonly violations: string[] = [];
  /** By key. */
  readonly isAcknowledged: boolean[] = [];
  /** The number of answered reads during the faults. */
  reads = 0;

  async writeFirstKeys(url: string): Promise<void> {
    await Promise.all(Array.from({ length: FIRST_KEYS }, () => this.#write(url)));
    if (this.isAcknowledged.includes(false))
      throw new Error(`a write has failed before the faults: ${this.violations[0] ?? 'no node served it'}`);
  }

  async run(url: string, random: Random, stop: AbortSignal): Promise<void> {
    while (!stop.aborted) {
      const key = random.below(FIRST_KEYS);
      const [value] = await Promise.all([this.#request(url, readPathOf(key)), this.#write(url), sleep(PAUSE_MS)]);
      if (value === undefined) continue;
      this.reads++;
      if (value !== 1) this.violations.push(`${url} has served ${value} for ${readPathOf(key)}, which all copies had`);
    }
  }

  /** Describes the first key that has a wrong value, or different values at these nodes. */
  async findWrongKey(urls: readonly string[]): Promise<string | undefined> {
    for (const [key, isAcknowledged] of this.isAcknowledged.entries()) {
      const values = await this.readAt(urls, readPathOf(key));
      const expected = isAcknowledged || values[0] !== 0 ? 1 : 0;
      if (values.some((value) => value !== expected))
        return `${readPathOf(key)} (${isAcknowledged ? '' : 'not '}acknowledged) has the values ${JSON.stringify(values)}`;
    }
    return undefined;
  }

  readAt(urls: readonly string[], path: string): Promise<(number | undefined)[]> {
    return Promise.all(urls.map((url) => this.#request(url, path)));
  }

  async #write(url: string): Promise<void> {
    const key = this.isAcknowledged.push(false) - 1;
    const { resource, write } = kindOf(key);
    const [method, suffix, body = null] = write;
    const answer = await this.#request(url, `${resource}/${key}${suffix}?durable=disk`, { method, body });
    this.isAcknowledged[key] = answer !== undefined;
  }

  /** Resolves with the count in the answer; with undefined if the node does not answer, or is unable to serve. */
  async #request(url: string, path: string, init: RequestInit = {}): Promise<number | undefined> {
    try {
      const response = await fetch(`${url}/v1/${path}`, { ...init, signal: AbortSignal.timeout(TIMEOUT_MS) });
      const text = await response.text();
      if (response.ok) return countIn(text);
      if (response.status === 404 && init.method === undefined) return 0;
      if (response.status <= 500) this.violations.push(`${url} has answered ${response.status}: ${text}`);
    } catch {
      // The process was killed or paused.
    }
    return undefined;
  }
}

function kindOf(key: number): CountedWrite {
  return COUNTED_WRITES[key % COUNTED_WRITES.length] as CountedWrite;
}

function readPathOf(key: number): string {
  return `${kindOf(key).resource}/${key}${kindOf(key).read}`;
}
