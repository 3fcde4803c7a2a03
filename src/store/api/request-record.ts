/** What the store remembers of a request with an id, under the hash of the whole request: that it ran, or its reply. */
import { MerganserError } from '../../base/error.js';
import { hashOfReply, type Once } from '../features/ids/duplicates/once.js';
import { isErasedReply } from '../features/ids/duplicates/record-kinds.js';
import { hashOf } from '../writes/id-hash.js';

export class RequestRecord<Reply> {
  readonly #once: Once;
  readonly #sessions: readonly string[];

  /** @param sessions the id of the session that equal requests share, then any other under which one may have run */
  constructor(once: Once, sessions: readonly string[]) {
    this.#once = once;
    this.#sessions = sessions;
  }

  get hash(): string {
    return hashOf(this.#sessions[0] as string);
  }

  /** The hash under which a reply with content is stored. */
  get replyHash(): string {
    return hashOfReply(this.#sessions[0] as string);
  }

  /**
   * The reply to an equal request, if one is known. Errors: ID_REUSED; those of `Once.checkConfirmed`.
   * @param done the reply to a request that has left only a receipt
   */
  firstReply(done: Reply, awaitsAnotherNode: boolean): Reply | undefined {
    const once = this.#once;
    const known = this.#sessions.map((session) => hashOf(session)).find((hash) => once.knows(hash));
    if (known !== undefined && !awaitsAnotherNode) once.checkConfirmed(known);
    if (known !== undefined) return done;
    const replies = this.#sessions.map((session) => once.resultOf(hashOfReply(session)) as Reply | undefined);
    const first = replies.find((reply) => reply !== undefined);
    if (!isErasedReply(first)) return first;
    const cause = 'this request was executed before, and its reply was erased with the prefix of its keys';
    throw new MerganserError('ID_REUSED', `${cause}; nothing was done. Give a new request another Idempotency-Key`);
  }
}
