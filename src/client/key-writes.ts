/** Writes to keys of any type, for the database and for transactions. */
import { checkExpireAt, checkTtl, type ExpiryOptions } from '../base/expiry-time.js';
import { Op } from '../protocol/methods.js';
import { checkWriteOptions, type WriteOptions } from './call-options.js';
import { type Calls, whetherExisted } from './calls.js';
import { HandleSource } from './handle-source.js';
import { anyTypeTarget } from './target.js';
import { refuseSecondOptions } from './second-options.js';
import type { Duration } from '../base/units.js';

/** Adds deletion and expiry to `HandleSource`, which provides the typed handles such as `counter(key)`. */
export abstract class KeyWrites extends HandleSource {
  /** Sends operations to the node. `calls.on(target)` returns a sender that addresses one key. */
  protected abstract readonly calls: Calls;

  /** Deletes the visible value of a key, whatever its type. Resolves with whether the key existed. */
  delete(key: string, options?: WriteOptions): Promise<boolean> {
    return this.#write(key, options, (calls, checked) => whetherExisted(calls.send(Op.store.delete, checked)));
  }

  /**
   * Lets a key of any type expire `ttl` milliseconds after the node has received the call; Infinity for never. Has no
   * effect if there is no such key. If regions change the expiry of a key concurrently, the latest time wins.
   */
  expire(key: string, ttl: Duration, options?: WriteOptions): Promise<void> {
    return this.#expire(key, () => ({ ttl: checkTtl(ttl) }), options);
  }

  /** Lets a key of any type expire at a time, in milliseconds since 1970. */
  expireAt(key: string, time: number, options?: WriteOptions): Promise<void> {
    return this.#expire(key, () => ({ expireAt: checkExpireAt(time) }), options);
  }

  /** Removes the expiry of a key. */
  persist(key: string, options?: WriteOptions): Promise<void> {
    return this.#expire(key, () => ({ ttl: Number.POSITIVE_INFINITY }), options);
  }

  /**
   * Creates or renews a lease for members of presences, or ends it with 0. Resolves with whether it was valid before; if
   * not, it has no members. A transaction refuses it.
   */
  lease(name: string, ttl: Duration, options?: WriteOptions): Promise<boolean> {
    return this.#write(name, options, (calls, checked) =>
      calls.send<boolean>(Op.store.lease, checked, ttl === 0 ? 0 : checkTtl(ttl)),
    );
  }

  /**
   * @param expiry validates and returns the expiry. It is a callback so that an invalid time rejects the promise
   * instead of throwing synchronously
   */
  #expire(key: string, expiry: () => ExpiryOptions, options: WriteOptions | undefined): Promise<void> {
    return this.#write(key, options, (calls, checked) => calls.send(Op.store.expire, { ...checked, ...expiry() }));
  }

  /** Checks the key and the options, and calls `send` with a `Calls` for that key. Errors become rejections. */
  #write<T>(
    key: string,
    options: WriteOptions | undefined,
    send: (calls: Calls, checked: WriteOptions | undefined) => Promise<T>,
  ): Promise<T> {
    return this.calls.promisedWrite(() => send(this.calls.on(anyTypeTarget(key)), checkWriteOptions(options)));
  }
}

// Makes each method refuse a second options object, which JavaScript would silently ignore.
refuseSecondOptions(KeyWrites);
