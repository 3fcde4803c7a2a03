/** Applies the lines of a followed export to a cluster. A key that it refuses does not stop the others. */
import { databaseOf, withoutMark } from '../../base/databases.js';
import { MerganserError } from '../../base/error.js';
import { isBuiltIn } from '../../protocol/key-target.js';
import type { ChangedKey, ChangeLine } from '../../node/storage/export-changes.js';
import { DELETED } from '../../node/storage/export.js';
import { reportKeys, shownKey } from '../copy-report.js';
import { encodeName } from '../data/data-request.js';
import { importPath } from '../export.js';
import { post, requestWhole, UNREACHABLE } from '../request.js';
import { uploadText } from '../upload.js';
import { readDocumentKey } from '../../base/collection-name.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';

/** Their content ends with the connections of its writers, who set it again. Leased members are copied apart. */
export const SESSION_TYPES: ReadonlySet<string> = new Set(['gauge', 'presence']);
const BATCH_CHARACTERS = 1 << 19;
/** Errors that are about one key, and not about the state of the target. */
const KEY_ERRORS = /^(?:BAD_|CONFIG_CONFLICT|WRONG_TYPE)|_TOO_|OVERFLOW/;

export function nameOfKey(key: string): string {
  return shownKey(withoutMark(key), databaseOf(key));
}

export class CopyTarget {
  readonly #node: string;
  readonly #hasPartitions: boolean;
  #lines: { readonly key: string; readonly text: string }[] = [];
  #characters = 0;
  /** The writes that `finish` makes or repeats, by name. */
  readonly #postponed = new Map<string, () => Promise<unknown>>();
  readonly #unreachable = new Map<string, string>();
  #firstCopied: number | undefined;
  readonly refused: Map<string, string> = new Map();
  /** The collections of the copied documents. */
  readonly collections: Set<string> = new Set();
  /** The presences that have members. */
  readonly presences: Set<string> = new Set();
  copied = 0;
  isComplete = false;

  constructor(node: string, hasPartitions: boolean) {
    this.#node = node;
    this.#hasPartitions = hasPartitions;
  }

  /** The number of keys in the first copy. */
  get keyCount(): number {
    return this.#firstCopied ?? this.copied;
  }

  async add(change: ChangeLine, text: string): Promise<void> {
    if ('key' in change) return this.#addKey(change, text);
    await this.#flush();
    if ('completeUntil' in change) {
      this.#firstCopied ??= this.copied;
      return;
    }
    const { collection, policy } = change;
    const name = `the policy of ${collection}`;
    const put = (): Promise<Response> =>
      requestWhole(this.#node, `/v1/collections/${encodeName(collection)}?policy`, {
        method: 'PUT',
        body: JSON.stringify(policy),
      });
    // Two clusters must not write to one backing store at the same time.
    if (policy.backing === undefined) await this.#attempt(name, put);
    else this.#postponed.set(name, put);
  }

  async finish(): Promise<void> {
    await this.#flush();
    for (const [name, write] of this.#postponed) await this.#attempt(name, write);
    this.isComplete = true;
  }

  /** Names the keys out of the reach of Redis clients that were copied since the last call. */
  warn(): void {
    reportKeys(this.#unreachable, 'are copied, but Redis clients cannot reach them');
    this.#unreachable.clear();
  }

  async #addKey(change: ChangedKey, text: string): Promise<void> {
    const { key, type, more } = change;
    if (type === 'presence' && (change.value as unknown[]).length > 0) this.presences.add(key);
    else this.presences.delete(key);
    if (SESSION_TYPES.has(type)) return;
    const collection = type === 'map' ? readDocumentKey(key)?.[0] : undefined;
    if (collection !== undefined && Buffer.byteLength(collection) <= MAX_NAME_BYTES && !/\p{Cs}/u.test(collection))
      this.collections.add(collection);
    const name = nameOfKey(key);
    this.refused.delete(name);
    this.#postponed.delete(name);
    if (type === 'bounded') await this.#attempt(name, () => this.#setBounded(change));
    else if (type !== DELETED && !isBuiltIn(type)) this.refused.set(name, `the type ${type} cannot be exported`);
    else this.#lines.push({ key, text });
    if (this.#hasPartitions && databaseOf(key) > 0 && type !== DELETED)
      this.#unreachable.set(name, 'with partitions, there is only database 0; MOVE the key at the source');
    this.#characters += text.length;
    if (more === true) return;
    this.copied++;
    if (this.#characters >= BATCH_CHARACTERS) await this.#flush();
  }

  async #flush(): Promise<void> {
    this.#characters = 0;
    while (this.#lines.length > 0) {
      try {
        await uploadText(this.#node, importPath({ replace: true }), this.#lines.map(({ text }) => text).join('\n'));
        this.#lines = [];
      } catch (error) {
        if (!(error instanceof MerganserError) || !KEY_ERRORS.test(error.code)) throw error;
        const [, number, cause = ''] = /^line (\d+): (.*?)(?:; the keys before.*)?$/s.exec(error.message) ?? [];
        const failed = this.#lines[Number(number) - 1]?.key;
        if (failed === undefined) throw error;
        this.refused.set(nameOfKey(failed), cause);
        this.#lines = this.#lines.slice(Number(number)).filter(({ key }) => key !== failed);
      }
    }
  }

  async #attempt(name: string, write: () => Promise<unknown>): Promise<void> {
    try {
      await write();
      this.refused.delete(name);
      this.#postponed.delete(name);
    } catch (error) {
      if (!(error instanceof MerganserError) || UNREACHABLE.has(error.code)) throw error;
      this.refused.set(name, error.message);
      this.#postponed.set(name, write);
    }
  }

  /** Rights cannot be imported, so the target reaches the value by spending its own. */
  async #setBounded({ key, value, bounds, durableOnly, expireAt }: ChangedKey): Promise<void> {
    if (bounds === undefined) throw new MerganserError('BAD_VALUE', 'the export lacks its bounds; upgrade the source');
    const settings = new URLSearchParams(
      Object.entries(bounds.original ?? bounds).map(([name, n]): [string, string] => [name, `${n as number}`]),
    );
    const path = `/v1/bounded/${encodeName(key)}?${settings.toString()}`;
    const { min, max, original = bounds } = bounds;
    if (min !== original.min) await post(this.#node, path, { lowerMin: min });
    if (max !== original.max) await post(this.#node, path, { raiseMax: max });
    const answer = await requestWhole(this.#node, path, {});
    const change = (value as number) - ((await answer.json()) as number);
    const expiry = expireAt === undefined ? { persist: true } : { expireAt };
    // Only a change creates the key, so a counter at its initial value takes a step and returns.
    const step = value === bounds.max ? -1 : 1;
    for (const n of change === 0 ? [step, -step] : [change])
      await this.#changeBounded(path, n < 0 ? { decrement: -n } : { increment: n });
    // A bound that is not wider only declares the setting. It comes last, so that a lone target gets the value too.
    if (durableOnly === true) await post(this.#node, `${path}&durableOnly=true`, { lowerMin: min ?? 0 });
    await post(this.#node, `/v1/keys/${encodeName(key)}`, expiry);
  }

  /** Once the target has `durableOnly`, it accepts a change only with the kind of second copy that it has. */
  async #changeBounded(
    path: string,
    change: object,
    durables: readonly string[] = ['0', '1', 'replica'],
  ): Promise<void> {
    const [durable, ...others] = durables;
    try {
      await post(this.#node, `${path}&durable=${durable}`, change);
    } catch (error) {
      const lacksCopy = error instanceof MerganserError && ['BAD_ARGUMENT', 'TOO_FEW_REGIONS'].includes(error.code);
      if (!lacksCopy || others.length === 0) throw error;
      await this.#changeBounded(path, change, others);
    }
  }
}
