/**
 * Holds the output of a connection until the journal has its writes (storage/answer-gate.ts). On the global port, it
 * also waits until a majority of regions has the writes that it may reveal (primary/quorum.ts). The commands go on
 * meanwhile, so a pipeline waits only once.
 */
import type { Context } from '../execution/command.js';

/** A connection with more held output executes no further commands. */
const MAX_HELD_BYTES = 1 << 20;

/** The journal or the quorum of one store. */
interface Confirmer {
  /** It has the writes of this node up to this one. */
  readonly confirmed: number;
  /** Calls `waiter` once, at the latest when `confirmed` has reached `dot` or can rise no more. */
  wait(waiter: (hasFailed?: boolean) => void, dot: number): void;
}

/** A write, with the output that follows it. */
interface Entry {
  readonly confirmer: Confirmer;
  dot: number;
  readonly output: Buffer[];
}

interface Outlet {
  write(bytes: Buffer): void;
  /** Some output has left. */
  proceed(wasFull: boolean): void;
  /** The outcome of the held commands is unknown, which a client learns only from the end of its connection. */
  destroy(): void;
}

export class HeldReplies {
  bytes = 0;
  readonly #context: Context;
  readonly #outlet: Outlet;
  readonly #queue: Entry[] = [];
  /** Those that will call `#release`. */
  readonly #awaited = new Set<Confirmer>();

  constructor(context: Context, outlet: Outlet) {
    this.#context = context;
    this.#outlet = outlet;
  }

  get isHolding(): boolean {
    return this.#queue.length > 0;
  }

  get isFull(): boolean {
    return this.bytes > MAX_HELD_BYTES;
  }

  /**
   * Call it after each command, before its reply is sent.
   * @param isWrite also true for a write that has changed nothing, because an equal one may still be on its way
   */
  noteCommand(mayHaveWritten: boolean, isWrite: boolean = mayHaveWritten): void {
    const { client, keyspace, route } = this.#context;
    if (route === undefined || !client.lastCommand.startsWith('flush')) this.#note(keyspace, mayHaveWritten, isWrite);
    else for (const used of route.used()) this.#note(used, true, true);
    // A transaction can contain a flush.
    if (route !== undefined && isWrite && client.lastCommand === 'exec')
      for (const used of route.used()) this.#awaitJournal(used);
  }

  #awaitJournal({ store, service }: Context['keyspace']): void {
    const gate = service.durability.copies.answerGate;
    if (gate !== undefined) this.#hold(gate, store.dot);
  }

  #note(keyspace: Context['keyspace'], mayHaveWritten: boolean, isWrite: boolean): void {
    const { client, server } = this.#context;
    const { store } = keyspace;
    if (isWrite) this.#awaitJournal(keyspace);
    if (client.port !== 'global' || server.primaries.global !== 'here') return;
    const quorum = server.primaries.quorumOf(store);
    if (quorum === undefined) return;
    if (mayHaveWritten) quorum.lastWrite = store.dot;
    this.#hold(quorum, quorum.lastWrite);
  }

  #hold(confirmer: Confirmer, dot: number): void {
    if (dot <= confirmer.confirmed) return;
    const last = this.#queue.at(-1);
    if (last?.confirmer === confirmer && last.output.length === 0) last.dot = dot;
    else this.#queue.push({ confirmer, dot, output: [] });
    this.#await(confirmer, dot);
  }

  /** The journals of several partitions are awaited at the same time. */
  #await(confirmer: Confirmer, dot: number): void {
    if (this.#awaited.has(confirmer)) return;
    this.#awaited.add(confirmer);
    confirmer.wait((hasFailed) => {
      this.#awaited.delete(confirmer);
      if (hasFailed === true) this.#outlet.destroy();
      else this.#release();
    }, dot);
  }

  /** Keeps a copy of the bytes if they must wait. */
  tryToHold(bytes: Buffer): boolean {
    const last = this.#queue.at(-1);
    if (last === undefined) return false;
    last.output.push(Buffer.from(bytes));
    this.bytes += bytes.length;
    return true;
  }

  #release(): void {
    const { isFull } = this;
    const open = this.#queue.findIndex(({ confirmer, dot }) => dot > confirmer.confirmed);
    const released = this.#queue.splice(0, open === -1 ? this.#queue.length : open);
    for (const { output } of released)
      for (const bytes of output) {
        this.bytes -= bytes.length;
        this.#outlet.write(bytes);
      }
    const [next] = this.#queue;
    if (next !== undefined) this.#await(next.confirmer, next.dot);
    if (released.length > 0) this.#outlet.proceed(isFull);
  }
}
