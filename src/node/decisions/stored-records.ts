/** The records of the consensus, and the requests, as reserved registers. Each is decoded once for each of its changes. */
import type { Engine } from '../../store/engine.js';
import { RESERVED } from '../../store/replica/reserved-names.js';
import type { Board, Records, Term, Vote } from '../../sync/decisions/consensus.js';
import type { Entry, Request } from '../../sync/decisions/decider.js';

const { prefix: PREFIX } = RESERVED.decisions;
const TERM = `${PREFIX}term`;
const BOARD = `${PREFIX}board`;
const VOTE = `${PREFIX}vote/`;
const REQUEST = `${PREFIX}request/`;

export class StoredRecords<Redo> implements Records<Entry> {
  readonly save: () => () => boolean;
  readonly #store: Engine;
  readonly #versions = new Map<string, readonly unknown[]>();
  readonly #requests = new Map<string, Request<Redo>>();
  readonly #changed = new Set<string>();

  constructor(store: Engine, save: () => () => boolean, onChange: () => void) {
    this.#store = store;
    this.save = save;
    store.watchReservedNames(PREFIX.slice(0, 3), (name) => {
      if (!name.startsWith(PREFIX)) return;
      this.#changed.add(name);
      onChange();
    });
  }

  /** Whether the cluster has never needed a decision, as far as this node knows. */
  get isEmpty(): boolean {
    return this.#changed.size + this.#versions.size + this.#requests.size === 0;
  }

  get requests(): ReadonlyMap<string, Request<Redo>> {
    this.#refresh();
    return this.#requests;
  }

  terms(): readonly Term[] {
    return this.#read(TERM);
  }

  boards(): readonly Board<Entry>[] {
    return this.#read(BOARD);
  }

  votesOf(node: string): readonly Vote[] {
    return this.#read(VOTE + node);
  }

  writeTerm(term: Term): void {
    this.#write(TERM, term);
  }

  writeBoard(board: Board<Entry>): void {
    this.#write(BOARD, board);
  }

  writeVote(vote: Vote): void {
    this.#write(VOTE + this.#store.replica.node, vote);
  }

  /** Undefined deletes it. */
  writeRequest(id: string, request: Request<Redo> | undefined): void {
    this.#write(REQUEST + id, request);
  }

  /** Deletes the votes of former members. */
  deleteVotes(isFormer: (node: string) => boolean): void {
    for (const name of this.#versions.keys())
      if (name.startsWith(VOTE) && isFormer(name.slice(VOTE.length))) this.#write(name, undefined);
  }

  #read<T>(name: string): readonly T[] {
    this.#refresh();
    return (this.#versions.get(name) ?? []) as readonly T[];
  }

  #write(name: string, value: unknown): void {
    const register = this.#store.reservedRegister(name);
    this.#store.withoutMemoryCheck(() => (value === undefined ? register.delete() : register.set(value)));
    this.#changed.add(name);
  }

  #refresh(): void {
    if (this.#changed.size === 0) return;
    for (const name of this.#changed) {
      const versions = this.#store.reservedRegister(name).values();
      const [map, key, value] = name.startsWith(REQUEST)
        ? [this.#requests as Map<string, unknown>, name.slice(REQUEST.length), versions[0]]
        : [this.#versions as Map<string, unknown>, name, versions];
      if (versions.length === 0) map.delete(key);
      else map.set(key, value);
      this.#changed.delete(name);
    }
  }
}
