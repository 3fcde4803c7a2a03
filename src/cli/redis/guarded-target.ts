/**
 * Writes the copies of keys to the target, and protects the writes of other clients there. It remembers a fingerprint of
 * each key as the copy has left it: a hash of its DUMP and of its expiry. A key with another fingerprint was changed by
 * a client, and is not replaced.
 *
 * A client can still write between this comparison and the replacement. So the transaction that replaces the key reads
 * it once more, and reports such a loss. Undetected: a write while a large key is being replaced, which takes several
 * steps, and the deletion of a key that has an expiry, which looks like its end.
 *
 * Cost: about 100 bytes per key; one more DUMP for a first copy, and three for each further one.
 */
import { createHash } from 'node:crypto';
import type { ChainableCommander, Redis } from 'ioredis';

/** A longer payload is sent without a transaction, whose replies have a size limit. */
const MAX_TRANSACTION_BYTES = 256 * 1024;
/** The fingerprint of an absent key. That of a key with an expiry is negative, and all others are positive. */
const ABSENT = 0;
/** Takes the place of the fingerprint once a write to the key was lost. */
const OVERWRITTEN = Number.POSITIVE_INFINITY;
const KEPT_WRITE = 'a client has changed it at the target, so it was not replaced';
const LOST_WRITE = 'it changed at the target just before it was replaced; a write of a client may be lost';

/** A key as the source has it. `ttl` is 0 for no expiry. */
export interface Copy {
  readonly payload: Buffer;
  readonly ttl: number;
}

type Replies = readonly (readonly [error: Error | null, reply: unknown])[];

export class GuardedTarget {
  readonly #target: Redis;
  /** Fingerprints by key, in one map for each database and last byte of a key, because a map has up to 2^24 entries. */
  readonly #fingerprints = new Map<string, Map<string, number>>();

  /** Whether the target has PEXPIRETIME, which came with Redis 7. Otherwise it shows only whether a key expires. */
  readonly #hasExpireTime: boolean;

  private constructor(target: Redis, hasExpireTime: boolean) {
    this.#target = target;
    this.#hasExpireTime = hasExpireTime;
  }

  static async open(target: Redis): Promise<GuardedTarget> {
    const [probe] = await Promise.allSettled([target.pexpiretime('key')]);
    return new GuardedTarget(target, probe.status === 'fulfilled');
  }

  /**
   * Replaces a key of the selected database, or deletes it if there is no `copy`. Returns the reason if a client has
   * changed the key. Errors: `ReplyError`.
   * @param isFirstCopy whether a key that was never copied is replaced as well
   */
  async write(
    database: number,
    key: Buffer,
    copy: Copy | undefined,
    isFirstCopy: boolean,
  ): Promise<string | undefined> {
    const group = `${database}/${key.at(-1)}`;
    const known = this.#fingerprints.get(group) ?? new Map<string, number>();
    this.#fingerprints.set(group, known);
    const name = key.toString('latin1');
    if (known.get(name) === OVERWRITTEN) return LOST_WRITE;
    const isCompared = known.has(name) || !isFirstCopy;
    const isUnchanged = (replies: Replies): boolean => {
      const [found, left] = [this.#fingerprintIn(replies), known.get(name) ?? ABSENT];
      return found === left || (found === ABSENT && left < 0);
    };
    if (isCompared && !isUnchanged(await run(() => this.#withRead(this.#target.pipeline(), key)))) return KEPT_WRITE;

    const isLarge = copy !== undefined && copy.payload.length > MAX_TRANSACTION_BYTES;
    const replies = await run(() => {
      const commands = isLarge ? this.#target.pipeline() : this.#target.multi();
      if (isCompared) this.#withRead(commands, key);
      if (copy === undefined) commands.del(key);
      else commands.restore(key, copy.ttl, copy.payload, 'REPLACE');
      return this.#withRead(commands, key);
    });
    const [refusal] = replies.at(-3) as Replies[number];
    if (refusal !== null) throw refusal;
    const isLost = isCompared && !isUnchanged(replies);
    const left = isLost ? OVERWRITTEN : this.#fingerprintIn(replies.slice(-2));
    if (left === ABSENT) known.delete(name);
    else known.set(name, left);
    return isLost ? LOST_WRITE : undefined;
  }

  /** Adds the two commands whose replies `#fingerprintIn` takes. */
  #withRead(commands: ChainableCommander, key: Buffer): ChainableCommander {
    commands.dumpBuffer(key);
    return this.#hasExpireTime ? commands.pexpiretime(key) : commands.pttl(key);
  }

  #fingerprintIn(replies: Replies): number {
    const [[error, dump], [, expiry]] = replies as [Replies[number], Replies[number]];
    // The expiry is -2 for an absent key, and -1 for one that does not expire.
    if (expiry === -2 || dump === null) return ABSENT;
    // A key of a type that Redis lacks has no DUMP.
    const hash = createHash('sha256').update(error?.message ?? (dump as Buffer));
    if (this.#hasExpireTime) hash.update(String(expiry));
    const positive = 1 + hash.digest().readUIntBE(0, 6);
    return expiry === -1 ? positive : -positive;
  }
}

/** Sends commands, and again if the connection breaks between their replies. Errors: `ReplyError` for a transaction. */
async function run(newCommands: () => ChainableCommander): Promise<Replies> {
  const isAborted = (error: Error | null): boolean => error?.name === 'AbortError';
  for (;;) {
    try {
      const replies = (await newCommands().exec()) as Replies;
      if (!replies.some(([error]) => isAborted(error))) return replies;
    } catch (error) {
      // The error of EXEC does not name the cause.
      if (!isAborted(error as Error)) throw (error as { previousErrors?: Error[] }).previousErrors?.[0] ?? error;
    }
  }
}
