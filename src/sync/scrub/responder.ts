/**
 * Answers a comparison of two replicas that another node, the requester, has started. Both sides hash their cells into
 * buckets, and the buckets into groups. The requester then narrows a difference down to single cells:
 *
 *   request    answer
 *   ASK        CUT: the version vector as of which both sides hash. After hashing (`walk`), TOTAL: one overall digest
 *   EXCLUDED   GROUPS: a digest per group, without the buckets that either side has written since the cut
 *   OPEN       BUCKETS: the digest of each bucket in the requested groups
 *   LIST       CELLS: the name and digest of each cell in the requested buckets (`list`)
 *   REPAIR     REPAIR: this side's state of the same cell
 *   END        none
 *
 * The base class advances `walk` and `list` in steps, and calls `finishWalk` and `finishList` when they are complete.
 */
import type { Digest } from '../../store/replica/digests/digest.js';
import { CellList, type DigestWalk } from '../../store/replica/digests/digest-walk.js';
import type { CellPath } from '../../store/replica/cells/cell-path.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Link } from '../link.js';
import { bucketsOf, groupDigests, totalOf } from './bucket-digests.js';
import { ABSENT, type Ask, Comparison, pathAsText, MAX_REPAIRED, wrongSide } from './comparison.js';
import { type CellState, type DigestMessage, GROUPS, fittingPaths } from './digest-message.js';

/** Number of listed cells in one CELLS message. */
const CELLS_PER_MESSAGE = 100;

export class Responder extends Comparison {
  readonly #ask: Ask;
  /** Groups whose buckets were sent. */
  readonly #sentGroups = new Set<number>();
  /** Number of REPAIR messages received. Messages beyond MAX_REPAIRED are ignored. */
  #receivedStates = 0;

  constructor(replica: Replica, link: Link, ask: Ask, send: (message: DigestMessage) => void) {
    super(replica, link, ask, send);
    this.#ask = ask;
  }

  /** Chooses the present version vector as the cut, once it covers the requester's. */
  protected awaitCut(): void {
    const { vv } = this.replica;
    const { seed, bits } = this.#ask;
    if (!vv.covers(this.#ask.vv)) return;
    this.startWalk(vv.clone(), seed, bits);
    this.send({ kind: 'cut', id: this.id, vv });
  }

  /** Called when all local cells are hashed. Sends TOTAL, the digest of all buckets. */
  protected finishWalk(walk: DigestWalk): void {
    this.send({ kind: 'total', id: this.id, total: totalOf(walk), isAnyExcluded: walk.excludedShare > 0 });
  }

  protected handle(message: DigestMessage): void {
    // Requests for digests are ignored until all digests are computed.
    const walk = this.walk?.done === true ? this.walk : undefined;
    switch (message.kind) {
      case 'excluded':
        if (walk !== undefined) this.#sendGroups(walk, message.excluded);
        return;
      case 'open':
        if (walk !== undefined) for (const group of message.numbers) this.#sendBuckets(walk, group);
        return;
      case 'list':
        if (walk !== undefined) this.list ??= new CellList(this.replica, walk, message.numbers);
        return;
      case 'repair':
        return this.#exchangeStates(message.cell);
      case 'end':
        return this.finish({
          compared: message.compared,
          reason: '',
          differing: message.paths,
          differingCount: message.differing,
        });
      default:
        throw wrongSide(message.kind);
    }
  }

  /** Answers EXCLUDED with the digest of each group, leaving out the buckets that changed on either side. */
  #sendGroups(walk: DigestWalk, excluded: Uint8Array): void {
    walk.excludeAll(excluded);
    this.send({ kind: 'groups', id: this.id, excluded: walk.excluded, sums: groupDigests(walk) });
  }

  #sendBuckets(walk: DigestWalk, group: number): void {
    // Ignore an invalid or repeated group number.
    if (group >= GROUPS || this.#sentGroups.has(group)) return;
    this.#sentGroups.add(group);
    this.send({ kind: 'buckets', id: this.id, group, sums: bucketsOf(walk, group) });
  }

  /** Called when the cells that LIST has requested are collected. Sends their names and digests. */
  protected finishList({ found }: CellList): void {
    // At least one message is sent, even for an empty list.
    for (let at = 0, last = false; !last;) {
      const count = fittingPaths(found.slice(at, at + CELLS_PER_MESSAGE));
      last = at + count === found.length;
      if (count === 0 && !last)
        return this.abortBothSides('the replicas differ near an element that is too long to list');
      this.send({ kind: 'cells', id: this.id, cells: found.slice(at, at + count), last });
      at += count;
    }
  }

  /** Answers the requester's state of a cell with this side's state, and merges the requester's. */
  #exchangeStates(cell: CellState): void {
    if (cell.isAnswer) return;
    this.#receivedStates++;
    if (this.#receivedStates > MAX_REPAIRED) return;
    const compared = this.#comparedDigest(cell.path);
    if (compared === undefined) return;
    // Reply before repairing, because the requester must base its own repair on the state that was compared.
    this.sendState(cell.path, { isAnswer: true, mayGuess: cell.mayGuess });
    this.repair(cell, compared);
  }

  /** The digest that this side has listed for a cell; undefined if the cell is not in the requested buckets. */
  #comparedDigest(path: CellPath): Digest | undefined {
    if (this.list?.done !== true || !this.list.has(path)) return undefined;
    const pathText = pathAsText(path);
    return this.list.found.find((cell) => pathAsText(cell) === pathText) ?? ABSENT;
  }

  /** Sends LATER, the message with which a responder declines or aborts a comparison. */
  protected abortBothSides(reason: string): void {
    this.send({ kind: 'later', id: this.id, reason });
    this.finish({ compared: false, reason, differing: [], differingCount: 0 });
  }
}
