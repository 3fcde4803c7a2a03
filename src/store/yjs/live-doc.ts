/**
 * Keeps a Yjs document in memory up to date with the cell of a `doc` key. The cell stores only Yjs updates, each under
 * the dot of the write that added it. The document gives access to their text, maps and arrays. It is built on first
 * use, and receives the new updates on each later use.
 *
 * Example: the document contains the updates up to us:7. A frame brings us:8 and us:9 to the cell. The next read
 * applies these two, and passes them to the observers.
 *
 * Invariants: the document has the content of the cell, or is rebuilt. Each document writes as a new Yjs client with a
 * unique number, because Yjs numbers the operations of each client consecutively, like dots.
 *
 * Cost: the document in memory. If nothing has changed, a use looks at the newest update of each actor.
 */
import * as Y from 'yjs';
import { MerganserError } from '../../base/error.js';
import type { Steps } from '../../base/steps.js';
import { decodeUpdateInSteps } from '../../crdt/doc-checks.js';
import { DOCUMENT_BYTES, OPERATION_BYTES } from '../../crdt/doc-operations.js';
import type { UpdateRange } from '../../crdt/doc-state.js';
import { DocIntegration, type SortedUpdate, sortUpdate } from './doc-integration.js';
import { valueBytes } from './doc-value-bytes.js';

/** The state of the cell. */
export interface DocSource {
  /** Raised whenever all earlier content is deleted. */
  readonly generation: number;
  /** Actor → its updates, ascending by dot. */
  readonly logs: ReadonlyMap<number, readonly UpdateRange[]>;
}

interface IntegrationOptions {
  /** Whether to return the updates that Yjs reports for the changes. */
  readonly returnsUpdates: boolean;
  /** Receives the error of an operation, which is then skipped. It may throw to stop the work. */
  readonly onError: (error: unknown) => void;
}

/** Limit of comparisons with concurrent insertions for one update: some hundred milliseconds. */
const MAX_COMPARISONS = 500_000;

export class LiveDoc {
  readonly #nextClient: () => number;
  #doc: Y.Doc;
  #integration: DocIntegration;
  #generation = 0;
  /** Memory of the plain values when they were last measured, and of those that were added since. */
  #measuredBytes = 0;
  #addedBytes = 0;
  /** Actor → last dot whose update the document contains. */
  #applied = new Map<number, number>();
  /** Actor → last dot that observers have received. A rebuilt document does not report old updates again. */
  #reported = new Map<number, number>();
  /** The last update made through this document. */
  #lastStored: { readonly actor: number; readonly range: UpdateRange } | undefined;
  /** Whether updates are being integrated in steps. Until that ends, the document differs from the cell. */
  isBusy = false;
  /** Whether an integration was interrupted. */
  #isPartial = false;
  /** Observers of new updates. */
  readonly onUpdate: Set<(update: Uint8Array) => void> = new Set();
  /** Observers of resets: the document was deleted, or a transaction was rolled back. */
  readonly onReset: Set<() => void> = new Set();

  /** @param nextClient returns a 32-bit number that no Yjs client has used */
  constructor(nextClient: () => number) {
    this.#nextClient = nextClient;
    this.#doc = this.#newDocument();
    this.#integration = new DocIntegration(this.#doc);
  }

  get doc(): Y.Doc {
    return this.#doc;
  }

  /** Estimated memory of the operations, including those that wait for missing ones, and of their plain values. */
  get usedBytes(): number {
    let count = this.#integration.remaining;
    for (const structs of this.#doc.store.clients.values()) count += structs.length;
    const structure = DOCUMENT_BYTES + count * OPERATION_BYTES;
    // Added values may have replaced others. Measuring all takes long, so it waits until they could make a difference.
    const isWorthMeasuring = this.#addedBytes > structure + this.#measuredBytes;
    if (isWorthMeasuring && !this.isBusy && !this.#integration.isWaiting) {
      this.#measuredBytes = this.#addedBytes = 0;
      for (const structs of this.#doc.store.clients.values()) this.#measuredBytes += valueBytes(structs);
    }
    return structure + this.#measuredBytes + this.#addedBytes;
  }

  /** Applies all updates since the last call. */
  *applyNewUpdates({ generation, logs }: DocSource): Steps<void> {
    if (generation !== this.#generation || this.#isRolledBack(logs)) {
      this.rebuild();
      this.#reported.clear();
      for (const observer of this.onReset) observer();
    }
    this.#generation = generation;
    // Completes an integration that was interrupted.
    if (this.#isPartial) yield* this.#integrate({ returnsUpdates: false, onError: skipOperation });
    for (const [actor, log] of logs) {
      const appliedDot = this.#applied.get(actor) ?? 0;
      const firstNew = log.findLastIndex((range) => range.dot <= appliedDot) + 1;
      for (const { dot, bytes } of log.slice(firstNew)) {
        const docBeforePause = this.#doc;
        const decoded = yield* this.#decode(bytes);
        // A synchronous call has rebuilt the document meanwhile, from everything that the cell contains.
        if (this.#doc !== docBeforePause) return;
        const wasAppliedMeanwhile = dot <= (this.#applied.get(actor) ?? 0);
        if (wasAppliedMeanwhile) continue;
        this.#applied.set(actor, dot);
        const isUnreported = dot > (this.#reported.get(actor) ?? 0);
        this.#add(decoded);
        const returnsUpdates = isUnreported && this.onUpdate.size > 0;
        const updates = yield* this.#integrate({ returnsUpdates, onError: skipOperation });
        if (!isUnreported) continue;
        this.#reported.set(actor, dot);
        for (const update of updates) this.notifyObservers(update);
      }
    }
  }

  #add(decoded: SortedUpdate): void {
    this.#addedBytes += decoded.valueBytes;
    this.#integration.add(decoded);
  }

  *#decode(bytes: Uint8Array): Steps<SortedUpdate> {
    this.isBusy = true;
    try {
      return yield* sortUpdate(yield* decodeUpdateInSteps(bytes));
    } finally {
      this.isBusy = false;
    }
  }

  /**
   * Runs a change of the document. Returns the result of `change` and the resulting update, if there is one. If
   * `change` throws, the document is rebuilt, because Yjs keeps partial changes. Errors: those of `change`;
   * TRANSACTION_ASYNC.
   */
  change<T>(change: (doc: Y.Doc) => T): { readonly result: T; readonly update: Uint8Array | undefined } {
    const updates: Uint8Array[] = [];
    const note = (update: Uint8Array): void => void updates.push(update);
    const doc = this.#doc;
    doc.on('update', note);
    try {
      const result = doc.transact(() => change(doc));
      if (typeof result === 'object' && result !== null && 'then' in result)
        throw new MerganserError('TRANSACTION_ASYNC', 'the function that changes a document returned a promise');
      return { result, update: updates.length > 1 ? Y.mergeUpdates(updates) : updates[0] };
    } catch (error) {
      this.rebuild();
      throw error;
    } finally {
      doc.off('update', note);
    }
  }

  /**
   * Applies an update of a Yjs client. Returns the part of it that is new; undefined if nothing is. If the work fails
   * or is interrupted, the document is rebuilt. Errors: BAD_VALUE, TOO_MANY_CONFLICTS.
   */
  *apply(update: Uint8Array, decoded: SortedUpdate): Steps<Uint8Array | undefined> {
    const stateVector = Y.encodeStateVector(this.#doc);
    const integration = this.#integration;
    const { store } = this.#doc;
    const isAllNew = [...decoded.structs].every(
      ([client, structs]) => structs.at(-1)!.id.clock >= Y.getState(store, client),
    );
    let isDone = false;
    try {
      integration.comparisons = 0;
      integration.limit = MAX_COMPARISONS;
      this.#add(decoded);
      const updates = yield* this.#integrate({ returnsUpdates: true, onError: refuseUpdate });
      isDone = true;
      // Yjs reports no update for operations that still wait for others, so the whole update must be stored.
      if (integration.isWaiting) return update;
      if (isAllNew && updates.length > 0) return update;
      // The update was partly known. Only the difference to the earlier state is new.
      return updates.length > 1 ? Y.diffUpdate(update, stateVector) : updates[0];
    } finally {
      integration.limit = Number.POSITIVE_INFINITY;
      if (!isDone) this.rebuild();
    }
  }

  /** Records that an update of this document was stored in the cell. */
  noteStored(actor: number, range: UpdateRange): void {
    this.#applied.set(actor, range.dot);
    this.#reported.set(actor, range.dot);
    this.#lastStored = { actor, range };
  }

  /** Passes a copy of the update to each observer, which may change it. */
  notifyObservers(update: Uint8Array): void {
    for (const observer of this.onUpdate) observer(update.slice());
  }

  /** Discards the document. The next access rebuilds it from the cell. */
  rebuild(): void {
    this.#doc.destroy();
    this.#doc = this.#newDocument();
    this.#integration = new DocIntegration(this.#doc);
    this.#isPartial = false;
    this.#measuredBytes = this.#addedBytes = 0;
    this.#applied = new Map();
    this.#lastStored = undefined;
  }

  /** Integrates everything that is possible into the document. */
  *#integrate({ returnsUpdates, onError }: IntegrationOptions): Steps<Uint8Array[]> {
    const updates: Uint8Array[] = [];
    const note = (update: Uint8Array): void => void updates.push(update);
    const doc = this.#doc;
    const ownClock = Y.getState(doc.store, doc.clientID);
    if (returnsUpdates) doc.on('update', note);
    this.isBusy = this.#isPartial = true;
    try {
      yield* this.#integration.run(onError);
      this.#isPartial = false;
    } finally {
      this.isBusy = false;
      doc.off('update', note);
    }
    // The updates had operations under this document's client number, so another client uses it too.
    if (Y.getState(doc.store, doc.clientID) !== ownClock) doc.clientID = this.#nextClient();
    return updates;
  }

  #newDocument(): Y.Doc {
    const client = this.#nextClient();
    // Without a guid, Yjs would draw 31 random numbers for one.
    const doc = new Y.Doc({ guid: String(client) });
    doc.clientID = client;
    return doc;
  }

  /** Whether a transaction was rolled back: a dot is missing or now belongs to another update. */
  #isRolledBack(logs: DocSource['logs']): boolean {
    for (const [actor, dot] of this.#applied) if ((logs.get(actor)?.at(-1)?.dot ?? 0) < dot) return true;
    if (this.#lastStored === undefined) return false;
    const { actor, range } = this.#lastStored;
    const logged = logs.get(actor)?.findLast(({ dot }) => dot === range.dot);
    // The bytes can be compared only if the entry is still this single update, and not merged with earlier ones.
    return logged?.from === range.dot && logged.bytes !== range.bytes;
  }
}

/** Operations that Yjs can decode but not integrate are skipped, identically on all replicas. */
function skipOperation(): void {}

function refuseUpdate(error: unknown): never {
  if (error instanceof MerganserError) throw error;
  throw new MerganserError('BAD_VALUE', `Yjs cannot integrate the update: ${(error as Error).message}`);
}
