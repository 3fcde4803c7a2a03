/**
 * The reserved keys through which messages of PUBLISH reach other nodes. They replicate like all data.
 *
 *   subscribers   a presence of the nodes that have subscribers
 *   logs          one for each node, with the messages that were published there (message-outbox.ts)
 *   receipts      a presence for each log. Each subscribed node reports in it the position of the last entry that it
 *                 has delivered (message-inbox.ts), so that the publishing node can trim its log
 *   removals      a register for each log, with the position up to which it was trimmed or cleared
 *   gaps          a register for each node, which others write if a message for it has entered no log
 *
 * By the last two, a node learns that it has missed messages. It then disconnects its subscribers, so that they reload.
 *
 * A *presence* is a set whose members can carry metadata, and disappear when their node ends.
 *
 * Only one node appends to a log, so the messages of a busy node cannot displace those of another. A log is cleared
 * after a minute without a new entry or a cut. The reading nodes clear it too, because the publishing node may have ended.
 */
import type { Actor } from '../../../../base/actor.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import type { Presence, ReservedLog } from '../../../../store/api/handles.js';
import { reservedPrefix } from '../../../../store/api/reserved-data.js';
import type { Timers } from '../../../runtime/timers.js';
import type { Text } from '../strings/stored-text.js';

const SUBSCRIBERS = reservedPrefix('redisSubscribers');
const LOGS = reservedPrefix('redisMessages');
const REMOVALS = reservedPrefix('redisRemovals');
const GAPS = reservedPrefix('redisGaps');
const RECEIPTS = reservedPrefix('redisReceipts');
/** The largest capacity that a log can have. It is not meant to be reached: the outbox trims its log by bytes. */
const MAX_MESSAGES = 1_000_000;
const IDLE_MS = 60_000;
/** Memory for a message, besides its channel and content. */
export const MESSAGE_BYTES = 200;
/** A node reports a receipt whenever it has delivered this much of a log. */
export const RECEIPT_BYTES: number = 256 << 10;

/** The kind is 'channel' for PUBLISH, and 'shard' for SPUBLISH. */
export type Message = readonly [kind: 'channel' | 'shard', channel: string, content: Text];

export class MessageLogs {
  readonly store: FrontendStore;
  readonly subscribers: Presence;
  /** Called at each check that finds this node's own log in use, with whether a node is cut off. */
  onOwnCheck: (isAwaited: boolean) => void = () => undefined;
  readonly #timers: Timers;
  /** The nodes for whose logs `clearWhenIdle` has started a timer. */
  readonly #scheduled = new Set<string>();

  constructor(store: FrontendStore, timers: Timers) {
    this.store = store;
    this.subscribers = store.reservedPresence(SUBSCRIBERS);
    this.#timers = timers;
  }

  /** The members that may have subscribers, and cannot say so. */
  cutOff(): readonly Actor[] {
    return this.store.commands.otherRuns('cut off');
  }

  logOf(node: string): ReservedLog {
    return this.store.reservedLog(LOGS + node, MAX_MESSAGES);
  }

  receiptsOf(node: string): Presence {
    return this.store.reservedPresence(RECEIPTS + node);
  }

  clear(node: string): void {
    this.noteRemoval(node, this.logOf(node).lastPosition());
    this.logOf(node).clear();
  }

  noteRemoval(node: string, position: number): void {
    this.store.withoutMemoryCheck(() => this.store.reservedRegister(REMOVALS + node).set(position));
  }

  removedUpTo(node: string): number {
    return Math.max(0, ...this.store.reservedRegister<number>(REMOVALS + node).values());
  }

  reportGap(runs: readonly Actor[]): void {
    const { store } = this;
    if (store.isFenced) return;
    for (const { node, incarnation } of runs)
      store.withoutMemoryCheck(() => store.reservedRegister(GAPS + node).set(incarnation));
  }

  /** Calls `missed` after each `reportGap` for this run. */
  watchGaps(missed: () => void): void {
    const { store } = this;
    const { node, incarnation } = store.commands;
    store.watchReserved('register', GAPS + node, () => {
      if (
        !store.isFenced &&
        store
          .reservedRegister(GAPS + node)
          .values()
          .some((run) => run === incarnation || run === 0)
      )
        missed();
    });
  }

  /** The nodes whose logs have or had entries. */
  publishers(): string[] {
    const names = this.store.reservedNames(reservedPrefix('redis'));
    const nodesOf = (prefix: string): string[] =>
      names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
    return [...new Set([LOGS, REMOVALS].flatMap(nodesOf))];
  }

  /** Calls `changed` with the node of each log that changes. The store must not be used within the call. */
  watch(changed: (node: string) => void): void {
    // The store filters by exactly three leading characters, so the callback checks the whole prefix.
    this.store.watchReservedNames(LOGS.slice(0, 3), (name) => {
      for (const prefix of [LOGS, REMOVALS]) if (name.startsWith(prefix)) changed(name.slice(prefix.length));
    });
  }

  /** Checks the log of a node every IDLE_MS, and clears it once no message was added between two checks. */
  clearWhenIdle(node: string): void {
    if (this.#scheduled.has(node)) return;
    this.#scheduled.add(node);
    let previousAt: number | undefined;
    const check = (): void => {
      // A fenced (evicted or stopping) node cannot write, so it leaves the clearing to the other nodes.
      const [newest] = this.store.isFenced ? [] : this.logOf(node).last(1);
      // Compare with the previous check instead of computing the message's age, because either node's clock may be
      // wrong.
      const isAwaited = this.cutOff().length > 0;
      const isActive = newest !== undefined && (isAwaited || newest.at !== previousAt);
      previousAt = isAwaited ? undefined : newest?.at;
      if (isActive && node === this.store.commands.node) this.onOwnCheck(isAwaited);
      if (isActive) return void this.#timers.after(IDLE_MS, check);
      this.#scheduled.delete(node);
      if (newest !== undefined) this.clear(node);
      return undefined;
    };
    this.#timers.after(IDLE_MS, check);
  }
}

/** Approximate memory of a message. All nodes compute the same number. */
export function bytesOfMessage([, channel, content]: Message): number {
  return MESSAGE_BYTES + channel.length + content.length;
}
