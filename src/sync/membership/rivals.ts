/**
 * Keeps the name of a node for it while it restarts, if another process has asked for that name while the node ran.
 *
 * Such a *rival* exits, and its supervisor starts it again and again. It would get the name as soon as the owner stops
 * for a moment. But it may also be a replacement that has started early, and only time tells the two apart. So a rival
 * gets the name once the owner has been away for a while. That time grows as long as the rival keeps trying. Any other
 * process gets the name at once (name-ownership.ts).
 *
 * A rival is recognised by its *home*, which stays the same when a supervisor starts it again (handshake.ts). It exits
 * at the first refusal, so most members never meet it. They learn of it from their peers:
 *
 *   RIVALS = (node, key of the owner's process, home of the rival, milliseconds for which it must wait)…
 *
 * Invariant: a record applies to one process of the owner, and passes only to a successor with the same home.
 * Cost: nothing without rivals. Otherwise one message per link for each new rival, and whenever its wait has doubled.
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { readName } from '../../base/name.js';
import type { Link } from '../link.js';
import type { Links } from '../links.js';
import { PerLink } from '../per-link.js';
import type { Hello } from '../wire/handshake.js';
import { RIVALS } from '../wire/message.js';
import type { MemberTable, ProcessId } from './member-table.js';
import type { Member } from './member.js';
import type { Members } from './members.js';

/** The most rivals that are recorded for one name. */
const MAX_RIVALS = 16;
/** Three names and a number. */
const MIN_ENTRY_BYTES = 4;

export interface RivalsOptions {
  readonly home: string | undefined;
  /** The shortest and the longest time for which a member that is away keeps its name against a rival. */
  readonly reservedMs: number;
  readonly maxReservedMs: number;
}

interface Rival {
  /** When this node has learnt of it. */
  readonly since: number;
  waitMs: number;
}

interface ContestedName {
  /** The key of the owner's process. */
  key: string;
  /** The owner's home, if this node knows it. */
  readonly home: string | undefined;
  /** By their homes. */
  readonly rivals: Map<string, Rival>;
}

export class Rivals {
  readonly #table: MemberTable;
  readonly #members: Members;
  readonly #links: Links;
  readonly #options: RivalsOptions;
  readonly #ownName: string;
  readonly #names = new Map<string, ContestedName>();
  /** Counts the changes that peers must learn. */
  #changes = 0;
  readonly #sent = new PerLink(() => ({ changes: 0 }));

  constructor(table: MemberTable, members: Members, links: Links, options: RivalsOptions, ownName: string) {
    this.#ownName = ownName;
    this.#table = table;
    this.#members = members;
    this.#links = links;
    this.#options = options;
  }

  /** Records that a process was refused while the owner of its name ran. */
  noteRefused({ node, origin }: Hello, now: number): void {
    const rival = origin && this.#record(node, origin.home, now);
    if (rival === undefined) return;
    const triedMs = now - rival.since;
    this.#extend(rival, triedMs >= 2 * rival.waitMs ? triedMs : 0);
  }

  /** Passes the rivals of a name on to its new process, if that is a restart of the owner. */
  noteAdmitted({ node, key, origin }: Hello): void {
    const name = this.#names.get(node);
    if (name === undefined || name.key === key || origin === undefined || name.home !== origin.home) return;
    name.key = key;
    this.#changes++;
  }

  /** For how much longer a member that is presumed dead keeps its name against a process; 0 if it does not. */
  reservedForMs(owner: Member, { origin }: Hello, now: number): number {
    const rival = origin && this.#nameOf(owner)?.rivals.get(origin.home);
    if (rival === undefined || origin?.home === owner.home) return 0;
    return Math.max(0, (owner.suspectedAt ?? owner.aliveAt) + rival.waitMs - now);
  }

  /** Call it after the member table was sent. */
  send(link: Link): void {
    const sent = this.#sent.of(link);
    if (sent.changes === this.#changes || link.member === undefined) return;
    sent.changes = this.#changes;
    for (const node of this.#names.keys()) if (this.#table.get(node) === undefined) this.#names.delete(node);
    const entries = [...this.#names].flatMap(([node, { key, rivals }]) =>
      Array.from(rivals, ([home, { waitMs }]) => ({ node, key, home, waitMs })),
    );
    const w = new Writer();
    w.byte(RIVALS);
    w.uint(entries.length);
    for (const { node, key, home, waitMs } of entries) {
      w.string(node);
      w.string(key);
      w.string(home);
      w.uint(Math.floor(waitMs));
    }
    this.#links.send(link, w.finish());
  }

  /** Errors: MALFORMED_MESSAGE. */
  receive(r: Reader, now: number): void {
    for (let left = r.count(MIN_ENTRY_BYTES); left > 0; left--) {
      const [node, key, home, waitMs] = [readName(r), readName(r), readName(r), r.uint()];
      const rival = this.#table.get(node)?.key === key ? this.#record(node, home, now) : undefined;
      if (rival !== undefined) this.#extend(rival, waitMs);
    }
  }

  #extend(rival: Rival, wantedMs: number): void {
    const { reservedMs, maxReservedMs } = this.#options;
    const waitMs = Math.min(Math.max(wantedMs, reservedMs), maxReservedMs);
    if (waitMs <= rival.waitMs) return;
    rival.waitMs = waitMs;
    this.#changes++;
  }

  #nameOf({ node, key }: ProcessId): ContestedName | undefined {
    const name = this.#names.get(node);
    return name?.key === key ? name : undefined;
  }

  /** Finds or adds a rival. Returns undefined if it cannot be told from the owner, or if there are too many. */
  #record(node: string, home: string, now: number): Rival | undefined {
    const owner = this.#table.get(node);
    if (owner === undefined) return undefined;
    const ownerHome = node === this.#ownName ? this.#options.home : this.#members.get(node)?.home;
    if (home === ownerHome) return undefined;
    const name = this.#nameOf(owner) ?? { key: owner.key, home: ownerHome, rivals: new Map<string, Rival>() };
    this.#names.set(node, name);
    if (!name.rivals.has(home) && name.rivals.size < MAX_RIVALS) name.rivals.set(home, { since: now, waitMs: 0 });
    return name.rivals.get(home);
  }
}
