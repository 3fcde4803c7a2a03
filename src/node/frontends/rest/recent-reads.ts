/**
 * Caches recent GET requests by URL, because many clients repeat the same requests. An entry holds the parsed command,
 * and for a document also the last answer. That answer is reused while the document has the same stamp: a hash that
 * changes with every write (store/features/collections/documents.ts). This skips building the JSON and the entity tag, which is
 * most of the work of a read.
 *
 * Cost: at most 8 MB, when 1,000 URLs and answers of 4,096 characters are remembered. A node shares this limit with its
 * copies of partitions. Each has its own entries, because a stamp is valid in only one store.
 */
import { MerganserError } from '../../../base/error.js';
import type { HeaderList } from '../../http/whole-answer.js';
import { type Address, addressIn, asksSettled, takeWatch } from '../../http/address.js';
import type { Command } from './command.js';
import { translateRead } from './store-commands.js';

export interface StampedAnswer {
  readonly stamp: number;
  readonly headers: HeaderList;
  readonly body: string;
}

/** The read that a URL stands for. */
export interface UrlRead {
  readonly url: string;
  readonly command: Command;
  /** Whether the URL asks for an event stream. */
  readonly isLive: boolean;
  readonly throttleMs: number;
  /** The last answer, if value-answers.ts has cached it with `remember`. */
  answer: StampedAnswer | undefined;
}

const MAX_READS = 1000;
/** The limit for the URL and the answer of one entry together. */
const MAX_CHARACTERS = 4096;

/** The entries of all caches of a node, oldest first, each with the map that contains it. */
export type ReadOrder = Map<UrlRead, Map<string, UrlRead>>;

export class RecentReads {
  readonly #reads = new Map<string, UrlRead>();
  readonly #order: ReadOrder;

  constructor(order: ReadOrder) {
    this.#order = order;
  }

  /**
   * Returns the cached entry for a URL. On a miss, parses the URL and caches it, evicting the oldest entry if the cache
   * is full. Errors: BAD_ARGUMENT, NOT_FOUND, and the errors of invalid operands in the URL.
   */
  at(url: string): UrlRead {
    const recent = this.#reads.get(url);
    if (recent !== undefined) return recent;
    const address = addressIn(url);
    refuseFresh(address);
    if (asksSettled(url)) address.parameters.delete('settled');
    // `takeWatch` also removes `?watch` from the parameters, so that `translateRead` does not see it.
    const throttleMs = takeWatch(address.parameters);
    const read: UrlRead = {
      url,
      command: translateRead(address),
      isLive: throttleMs !== undefined,
      throttleMs: throttleMs ?? 0,
      answer: undefined,
    };
    if (url.length > MAX_CHARACTERS) return read;
    for (const [oldest, reads] of this.#order) {
      if (this.#order.size < MAX_READS) break;
      reads.delete(oldest.url);
      this.#order.delete(oldest);
    }
    this.#order.set(read, this.#reads);
    this.#reads.set(url, read);
    return read;
  }

  clear(): void {
    for (const read of this.#reads.values()) this.#order.delete(read);
    this.#reads.clear();
  }
}

/** Errors: BAD_ARGUMENT for `?fresh`, which users try because the SDK has a method of this name. */
function refuseFresh({ resource, element, parameters }: Address): void {
  const text = parameters.get('fresh');
  // In a query of a whole collection (no `element`), `?fresh=x` is a valid condition on a field called `fresh`.
  const isCondition = resource === 'collections' && element === undefined && text !== '';
  if (text === undefined || isCondition) return;
  const remedy = 'to read the latest writes of all regions, send the header Cache-Control: no-cache';
  throw new MerganserError('BAD_ARGUMENT', `there is no parameter "fresh"; ${remedy}`);
}

/** Remembers the answer to a read, unless it is long. */
export function remember(read: UrlRead, answer: StampedAnswer): void {
  if (read.url.length + answer.body.length <= MAX_CHARACTERS) read.answer = answer;
}
