/**
 * The clients of a chaos run with partitions. They send HTTP requests to any node, and never repeat a write. Each write
 * increments a counter of its own, so 0 after an acknowledgement is a loss, and 2 is a write that the nodes repeated.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../random.js';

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
    if (this.isAcknowledged.includes(false)) throw new Error('a write has failed before the faults');
  }

  async run(url: string, random: Random, stop: AbortSignal): Promise<void> {
    while (!stop.aborted) {
      const key = random.below(FIRST_KEYS);
      const [value] = await Promise.all([this.#request(url, key), this.#write(url), sleep(PAUSE_MS)]);
      if (value === undefined) continue;
      this.reads++;
      if (value !== 1) this.violations.push(`${url} has served ${value} for key ${key}, which all copies had`);
    }
  }

  /** Describes the first key that has a wrong value, or different values at these nodes. */
  async findWrongKey(urls: readonly string[]): Promise<string | undefined> {
    for (const [key, isAcknowledged] of this.isAcknowledged.entries()) {
      const values = await Promise.all(urls.map((url) => this.#request(url, key)));
      const expected = isAcknowledged || values[0] !== 0 ? 1 : 0;
      if (values.some((value) => value !== expected))
        return `key ${key} (${isAcknowledged ? '' : 'not '}acknowledged) has the values ${JSON.stringify(values)}`;
    }
    return undefined;
  }

  async #write(url: string): Promise<void> {
    const key = this.isAcknowledged.push(false) - 1;
    const answer = await this.#request(url, `${key}?durable=disk`, { method: 'POST', body: '{"increment":1}' });
    this.isAcknowledged[key] = answer !== undefined;
  }

  /** Resolves with the value of the counter; with undefined if the node does not answer, or is unable to serve. */
  async #request(url: string, key: number | string, init: RequestInit = {}): Promise<number | undefined> {
    try {
      const response = await fetch(`${url}/v1/counters/${key}`, { ...init, signal: AbortSignal.timeout(TIMEOUT_MS) });
      const text = await response.text();
      if (response.ok) return Number(text);
      if (response.status <= 500) this.violations.push(`${url} has answered ${response.status}: ${text}`);
    } catch {
      // The process was killed or paused.
    }
    return undefined;
  }
}
