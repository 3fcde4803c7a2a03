/**
 * Spreads the member table, which has one row per node (member-table.ts). A new peer receives the whole table. After
 * that it receives only changed rows, except for rows that it sent itself.
 *
 * Every message contains the hash of the sender's table, and the last hash that the sender has seen of the receiver's
 * table. The receiver replies if that second hash is out of date. Each change therefore costs two small messages per
 * link, both ends learn when their tables are equal, and an unchanged table causes no traffic.
 *
 * Example: `eu-1` joins through `us-1`. `us-1` sends the new row to `ap-1`, with the hash of its table. `ap-1` stores
 * the row and answers with its own hash, which is the same. Both tables are equal, so nothing more is sent.
 *
 * If the hashes stay different, because a message was lost or the peer did not accept a row yet, the whole table is
 * sent again, at growing intervals.
 */
import { MAX_MEMBERS } from '../../base/limits.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import { PerLink } from '../per-link.js';
import type { MemberRow, MemberTable } from './member-table.js';
import { type TableMessage, writeTable } from './table-message.js';

/** The longest time until the whole table is sent again. */
const MAX_BACKOFF_MS = 60_000;

/** The exchange with one peer. */
interface Exchange {
  /** The names of the nodes whose rows are to be sent. */
  readonly dueRows: Set<string>;
  /** The hash of this node's table in the last message to the peer. */
  sentHash: number;
  /** The hash of the peer's table in its last message. */
  receivedHash: number;
  /** Whether the peer lacks the hash of the local table. */
  isReplyDue: boolean;
  /** When the last message was sent. */
  sentAt: number;
  /** The backoff: how long after `sentAt` the whole table is resent if the hashes still differ. */
  backoffMs: number;
}

export class Gossip {
  readonly #table: MemberTable;
  readonly #links: Links;
  readonly #ownName: string;
  readonly #exchanges = new PerLink<Exchange>(() => ({
    dueRows: new Set(Array.from(this.#table.all(), ({ node }) => node)),
    sentHash: 0,
    receivedHash: 0,
    isReplyDue: true,
    sentAt: 0,
    backoffMs: 0,
  }));

  constructor(table: MemberTable, links: Links, ownName: string) {
    this.#table = table;
    this.#links = links;
    this.#ownName = ownName;
  }

  /** Whether the peer is known to have the same table. */
  hasSameTable(link: Link): boolean {
    return this.#exchanges.of(link).receivedHash === this.#table.hash;
  }

  /** Records the hash in the peer's HELLO. If this table has the same, the new link need not carry any rows. */
  noteHello(link: Link, tableHash: number): void {
    this.#exchanges.of(link).receivedHash = tableHash;
  }

  /** Queues a changed row for all peers. */
  queueRow(node: string): void {
    for (const link of this.#links.all()) this.#exchanges.of(link).dueRows.add(node);
  }

  /** Processes a message after its rows were added to the table. */
  noteReceived(link: Link, { senderHash, receiverHash, rows }: TableMessage): void {
    const exchange = this.#exchanges.of(link);
    for (const { node, signature, state } of rows) {
      const known = this.#table.get(node);
      // Do not echo a row to the peer that sent it. A row's signature identifies its content, except for `state`.
      const hasPeerSameRow = known?.signature === signature && known.state === state;
      if (hasPeerSameRow) exchange.dueRows.delete(node);
    }
    // Reset the backoff if the peer's table has changed, because the peer may now accept rows that it refused before.
    if (senderHash !== exchange.receivedHash) exchange.backoffMs = 0;
    exchange.receivedHash = senderHash;
    if (receiverHash !== this.#table.hash) exchange.isReplyDue = true;
  }

  /**
   * Whether the next message can wait, so that it covers several changes of third nodes. A member that joins, ends or is
   * suspected depends on equal tables, so its links never wait.
   */
  mayWait(link: Link, now: number, intervalMs: number): boolean {
    if (intervalMs === 0 || link.member === undefined) return false;
    const { dueRows, sentAt } = this.#exchanges.of(link);
    if (now - sentAt >= intervalMs || dueRows.has(this.#ownName)) return false;
    return isSettled(this.#table.get(this.#ownName)) && isSettled(this.#table.get(link.member.node));
  }

  /**
   * Sends an admitted peer a TABLE message if rows, a new hash or a retry are due. Called on every tick.
   * @param retryMs the shortest time until the whole table is sent again
   */
  send(link: Link, now: number, retryMs: number): void {
    if (link.member === undefined) return;
    const { hash } = this.#table;
    const exchange = this.#exchanges.of(link);
    const { dueRows, receivedHash } = exchange;
    const areTablesEqual = receivedHash === hash;
    if (areTablesEqual) {
      dueRows.clear();
      exchange.backoffMs = retryMs;
    }
    const hasNews = dueRows.size > 0 || exchange.isReplyDue || exchange.sentHash !== hash;
    if (!hasNews) {
      const isRetryDue = !areTablesEqual && now - exchange.sentAt >= exchange.backoffMs;
      if (!isRetryDue) return;
      // All rows were sent, but the peer's table is still different, so the whole table is sent again.
      for (const { node } of this.#table.all()) dueRows.add(node);
      exchange.backoffMs = Math.min(2 * Math.max(exchange.backoffMs, retryMs), MAX_BACKOFF_MS);
    }
    const rows = [...dueRows].map((node) => this.#table.get(node)).filter((row) => row !== undefined);
    dueRows.clear();
    exchange.backoffMs = Math.max(exchange.backoffMs, retryMs);
    exchange.isReplyDue = false;
    exchange.sentHash = hash;
    exchange.sentAt = now;
    for (const batch of this.#splitIntoBatches(rows))
      this.#links.send(link, writeTable({ senderHash: hash, receiverHash: receivedHash, rows: batch }));
  }

  /**
   * Divides rows among messages of at most MAX_MEMBERS rows. The rows of nodes that have left come last, so that the
   * first messages name all members. Each message repeats this node's row, because the receiver judges the other rows
   * by its field `forgotten` (forgetting.ts).
   */
  #splitIntoBatches(rows: MemberRow[]): MemberRow[][] {
    const othersPerBatch = MAX_MEMBERS - 1;
    if (rows.length <= othersPerBatch) return [rows];
    const own = this.#table.get(this.#ownName) as MemberRow;
    const others = rows.filter((row) => row !== own);
    others.sort((a, b) => Number(a.state === 'closed') - Number(b.state === 'closed'));
    const batches: MemberRow[][] = [];
    while (others.length > 0) batches.push([own, ...others.splice(0, othersPerBatch)]);
    return batches;
  }

  /**
   * Sends the peer a row that is not in the table, because it describes a second process that claims the peer's name.
   * The peer may really be the newer process, started after its clock was set back. The row lets the peer choose a
   * higher incarnation number than its rival (own-incarnation.ts).
   */
  forward(link: Link, row: MemberRow): void {
    const { receivedHash } = this.#exchanges.of(link);
    this.#links.send(link, writeTable({ senderHash: this.#table.hash, receiverHash: receivedHash, rows: [row] }));
  }
}

function isSettled(row: MemberRow | undefined): boolean {
  return row?.state === 'alive' && row.complete;
}
