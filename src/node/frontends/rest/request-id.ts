/**
 * An `Idempotency-Key` as the id of a write (store/ids). The write is known under two hashes: its *identity*, which the
 * SDK and Redis share, and the *fingerprint* of the exact request. A known fingerprint gets the first reply, and a known
 * identity alone is refused. Release 0.6 knows only fingerprints.
 */
import { isUtf8 } from 'node:buffer';
import { documentPrefix } from '../../../base/collection-name.js';
import { MerganserError } from '../../../base/error.js';
import { Op } from '../../../protocol/methods.js';
import type { Engine } from '../../../store/engine.js';
import { hashOf } from '../../../store/ids/id-hash.js';
import type { Permissions } from '../../access/permissions.js';
import type { Address } from '../../http/address.js';
import { hashOfId } from '../../service/once.js';
import { keysOfId } from '../../service/operations.js';
import type { Command } from './command.js';
import { DONE, type Reply } from './reply.js';

/** As in the SDK, these take no id: a call joins and leaves under one name, and a taken document has no key in advance. */
export function takesId({ target, operation: { code } }: Command): boolean {
  return target.type !== 'presence' && code !== Op.store.take && code !== Op.store.declareCollection;
}

export class RequestId {
  readonly #store: Engine;
  readonly #permissions: Permissions;
  readonly #address: Address;
  readonly #id: string;
  readonly #fingerprint: string;
  /** For a reply with content, because release 0.6 answers each fingerprint that it knows with 204. */
  readonly #fingerprintOfContent: string;
  #identity: string | undefined;

  /** @param session the id of the session that equal requests share */
  constructor(store: Engine, permissions: Permissions, address: Address, header: string, session: string) {
    this.#store = store;
    this.#permissions = permissions;
    this.#address = address;
    // Node.js reads headers as Latin-1, and the value may be a quoted string.
    const bytes = Buffer.from(header, 'latin1');
    this.#id = (isUtf8(bytes) ? bytes.toString() : header).replace(/^"(.+)"$/, '$1');
    this.#fingerprint = hashOf(session);
    this.#fingerprintOfContent = hashOf('content', session);
  }

  /** Undefined unless an equal request was executed. */
  firstReply(): Reply | undefined {
    const { ids } = this.#store;
    if (ids.knows(this.#fingerprint)) return DONE;
    return ids.resultOf(this.#fingerprintOfContent) as Reply | undefined;
  }

  /** Errors: ID_REUSED. */
  checkUnused(command: Command): void {
    if (!this.#store.ids.knows(this.#identityOf(command))) return;
    throw new MerganserError(
      'ID_REUSED',
      'another request has written these keys under this Idempotency-Key; nothing was done',
    );
  }

  /** Runs a write that can be taken back, or returns false if an equal request has. Errors: ID_REUSED. */
  once(command: Command, write: () => void): boolean {
    const { ids } = this.#store;
    if (!ids.knows(this.#fingerprint)) this.checkUnused(command);
    return ids.once(this.#fingerprint, write, this.#identityOf(command));
  }

  /** Records any other write. */
  remember(command: Command, reply: Reply): void {
    const { ids } = this.#store;
    const identity = this.#identityOf(command);
    if (reply === DONE) return ids.remember(this.#fingerprint, identity);
    ids.remember(this.#fingerprintOfContent, identity, reply);
  }

  #identityOf(command: Command): string {
    const isTransaction = this.#address.resource === 'transaction';
    const keysOf = ({ created, operation, target }: Command): string[] => {
      if (created !== undefined) return [documentPrefix(created.collection)];
      return isTransaction ? [target.key] : keysOfId(target, operation);
    };
    return (this.#identity ??= hashOfId(this.#permissions, this.#id, (command.parts ?? [command]).flatMap(keysOf)));
  }
}
