/**
 * Lets one node at a time, the *decider*, change a value that a majority of voters must accept: the *board*.
 *
 * This is Multi-Paxos whose messages are three kinds of replicated records. Replication is causal, so a node that sees a
 * vote also has every board that the voter had. No message therefore carries a log.
 *
 *   term    a candidate writes a term above all that it sees
 *   vote    a voter names the highest term that it sees, and the last board of that term, once its disk has both
 *   board   with the votes of a majority, the candidate continues the highest board that it sees
 *
 * A board is *chosen* once a majority has voted for it, or for a later board of its term. Voters change in two steps, and
 * in between a majority of the old ones and one of the new ones are needed.
 *
 * Invariant: each board of a later term continues every chosen board. No clock takes part in that.
 * Source: Lamport, "Paxos Made Simple", 2001; the joint consensus of Ongaro and Ousterhout, USENIX ATC 2014.
 */
import { assert } from '../../base/assert.js';
import { compareUtf16 } from '../../base/text-order.js';

/** A disk that has failed must not fill the memory with votes. */
const MAX_UNSAVED = 16;

export interface Config {
  readonly voters: readonly string[];
  /** Set during a change. */
  readonly next?: readonly string[];
  /** Nodes that vote without counting, to show that they could. */
  readonly invited?: readonly string[];
  /** In the first config: processes that have joined since the others were last reached, and so have never voted. */
  readonly newcomers?: readonly string[];
}

export interface Term {
  /** Each epoch begins with voters that no earlier board has named: at the founding, and when too many are gone. */
  readonly epoch: number;
  readonly first: Config;
  readonly n: number;
  readonly node: string;
  readonly incarnation: number;
}

export interface Vote {
  readonly term: Term;
  /** 0 while the term has no board. */
  readonly seq: number;
}

export interface Board<Entry> extends Vote {
  readonly config: Config;
  /** The board that has set `config`. */
  readonly configSince: number;
  readonly entries: readonly Entry[];
}

/** Each read returns all concurrent versions. A write replaces those that the node has. */
export interface Records<Entry> {
  terms(): readonly Term[];
  boards(): readonly Board<Entry>[];
  votesOf(node: string): readonly Vote[];
  writeTerm(term: Term): void;
  writeBoard(board: Board<Entry>): void;
  writeVote(vote: Vote): void;
  /** Begins to save all that the node has. Returns a test whether that would now survive a loss of power. */
  save(): () => boolean;
}

export function compareTerms(a: Term, b: Term): number {
  return a.epoch - b.epoch || a.n - b.n || compareUtf16(a.node, b.node) || a.incarnation - b.incarnation;
}

function compareVotes(a: Vote, b: Vote): number {
  return compareTerms(a.term, b.term) || a.seq - b.seq;
}

function highest<T>(items: readonly T[], compare: (a: T, b: T) => number): T | undefined {
  return items.length < 2 ? items[0] : items.toSorted(compare).at(-1);
}

export function isQuorum({ voters, next }: Config, counts: (node: string) => boolean): boolean {
  const isMajority = (nodes: readonly string[]): boolean => 2 * nodes.filter(counts).length > nodes.length;
  return isMajority(voters) && (next === undefined || isMajority(next));
}

export function votersOf({ voters, next = [] }: Config): string[] {
  return [...new Set([...voters, ...next])];
}

export function areSameVoters(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((node) => b.includes(node));
}

export class Consensus<Entry> {
  readonly #records: Records<Entry>;
  readonly #node: string;
  readonly #incarnation: number;
  /** Votes that wait for the disk, oldest first. */
  #unsaved: { readonly vote: Vote; readonly isSaved: () => boolean }[] = [];

  constructor(records: Records<Entry>, node: string, incarnation: number) {
    this.#records = records;
    this.#node = node;
    this.#incarnation = incarnation;
  }

  get term(): Term | undefined {
    return highest(this.#records.terms(), compareTerms);
  }

  get board(): Board<Entry> | undefined {
    return highest(this.#records.boards(), compareVotes);
  }

  /** The voters whose majority the present term needs. */
  get config(): Config | undefined {
    const { term, board } = this;
    return board !== undefined && board.term.epoch === term?.epoch ? board.config : term?.first;
  }

  get hasOwnTerm(): boolean {
    const { term } = this;
    return term?.node === this.#node && term.incarnation === this.#incarnation;
  }

  /** The board of the present term; undefined during an election. */
  get currentBoard(): Board<Entry> | undefined {
    const { term, board } = this;
    return term !== undefined && board !== undefined && compareTerms(board.term, term) === 0 ? board : undefined;
  }

  get isWaitingForDisk(): boolean {
    return this.#unsaved.length > 0;
  }

  /** The last board of the highest board's term that is known to be chosen; 0 if none is. */
  get chosenSeq(): number {
    const { board } = this;
    if (board === undefined) return 0;
    const seqs = new Map(votersOf(board.config).map((node) => [node, this.#seqOf(node, board.term)]));
    // The voters of this board say nothing about the boards before them.
    const chosen = [...seqs.values()].filter(
      (seq) => seq >= board.configSince && isQuorum(board.config, (node) => (seqs.get(node) as number) >= seq),
    );
    return Math.max(0, ...chosen);
  }

  /** Call it after each change of the records or the disk, unless the node may have forgotten earlier votes. */
  vote(): void {
    const { term, config } = this;
    if (term === undefined || config === undefined) return;
    // A vote for an earlier term would break the promise that the later one needs.
    this.#unsaved = this.#unsaved.filter(({ vote }) => compareTerms(vote.term, term) === 0);
    const seq = this.currentBoard?.seq ?? 0;
    const isAsked = [...votersOf(config), ...(config.invited ?? [])].includes(this.#node);
    if (isAsked && seq > (this.#unsaved.at(-1)?.vote.seq ?? this.#seqOf(this.#node, term)))
      this.#unsaved[Math.min(this.#unsaved.length, MAX_UNSAVED)] = {
        vote: { term, seq },
        isSaved: this.#records.save(),
      };
    const saved = this.#unsaved.splice(0, this.#unsaved.findLastIndex(({ isSaved }) => isSaved()) + 1).at(-1);
    if (saved !== undefined) this.#records.writeVote(saved.vote);
  }

  /** Begins an election. @param first begins an epoch with these voters, whatever the earlier ones have chosen */
  stand(first?: Config): void {
    const { term } = this;
    const own = { node: this.#node, incarnation: this.#incarnation };
    if (first !== undefined) return this.#records.writeTerm({ epoch: (term?.epoch ?? 0) + 1, first, n: 0, ...own });
    assert(term !== undefined, 'the first term names its voters');
    this.#records.writeTerm({ ...term, n: term.n + 1, ...own });
  }

  /** Writes the first board of an own term, if it has its votes. @param adopt makes an entry one of that board */
  takeOffice(adopt: (entry: Entry) => Entry): void {
    const { term, config, board } = this;
    if (term === undefined || config === undefined || !this.hasOwnTerm || this.currentBoard !== undefined) return;
    if (!isQuorum(config, (node) => this.#seqOf(node, term) >= 0)) return;
    this.#records.writeBoard({ term, seq: 1, config, configSince: 1, entries: (board?.entries ?? []).map(adopt) });
  }

  /** The board that this node may change, if it is the decider. */
  get ownBoard(): Board<Entry> | undefined {
    return this.hasOwnTerm ? this.currentBoard : undefined;
  }

  publish(entries: readonly Entry[]): void {
    const board = this.ownBoard;
    assert(board !== undefined, 'only the decider changes the board');
    this.#records.writeBoard({ ...board, seq: board.seq + 1, entries });
  }

  /** Takes the next step towards these voters, if this node is the decider. */
  changeVoters(wanted: readonly string[]): void {
    const board = this.ownBoard;
    if (board === undefined || this.chosenSeq === 0) return;
    const { voters, next, invited } = board.config;
    const seq = board.seq + 1;
    const change = (config: Config): void => this.#records.writeBoard({ ...board, seq, config, configSince: seq });
    if (next !== undefined) return change({ voters: next });
    if (areSameVoters(voters, wanted)) return invited === undefined ? undefined : change({ voters });
    // New voters that cannot vote would stop all decisions.
    if (invited === undefined || !areSameVoters(invited, wanted)) return change({ voters, invited: wanted });
    if (isQuorum({ voters: wanted }, (node) => this.#seqOf(node, board.term) >= board.configSince))
      change({ voters, next: wanted });
  }

  /** -1 if the node has not voted in the term. */
  #seqOf(node: string, term: Term): number {
    const votes = this.#records.votesOf(node).filter((vote) => compareTerms(vote.term, term) === 0);
    return Math.max(-1, ...votes.map(({ seq }) => seq));
  }
}
