/**
 * The protocol of decisions as a finite model. It runs the real consensus and decider on records that only grow, and
 * visits every state that a few elections, reboots, takeovers and changes of voters can reach.
 *
 * Two origins make a compare-and-set of one key. At most one may ever be executed, and none that was refused.
 */
import { type Board, compareTerms, Consensus, type Term, type Vote } from '../../src/sync/decisions/consensus.js';
import { Decider, type Entry, type Request } from '../../src/sync/decisions/decider.js';

export interface Bounds {
  readonly nodes: readonly string[];
  readonly voters: readonly string[];
  readonly origins: readonly string[];
  /** The voters that deciders move towards. */
  readonly wanted?: readonly string[];
  readonly elections: number;
  readonly reboots: number;
  readonly takeovers: number;
  readonly timeouts: number;
  /** The length of the longest history, for bounds with too many states to visit them all. */
  readonly steps?: number;
  readonly bug?: 'unsaved vote' | 'unchosen grant' | 'forgotten grants' | 'withdrawn request';
}

/** What a node has. A request is 1 while it is open, 2 once its origin has given up, and 3 once it is deleted. */
interface Knowledge {
  term: Term;
  board?: Board<Entry> | undefined;
  votes: Record<string, Vote | undefined>;
  requests: Record<string, number>;
  executed: Record<string, boolean>;
}

interface State {
  has: Record<string, Knowledge>;
  disks: Record<string, Knowledge>;
  incarnations: Record<string, number>;
  left: { elections: number; reboots: number; takeovers: number; timeouts: number };
  /** What has ever happened to each request. */
  executed: Record<string, boolean>;
  refused: Record<string, boolean>;
}

const byId = <T>(ids: readonly string[], value: (id: string) => T) =>
  Object.fromEntries(ids.map((id) => [id, value(id)]));
const copyOf = (one: Knowledge): Knowledge => ({
  ...one,
  votes: { ...one.votes },
  requests: { ...one.requests },
  executed: { ...one.executed },
});

function later<T extends Vote>(a: T | undefined, b: T | undefined) {
  return a === undefined || (b !== undefined && (compareTerms(a.term, b.term) || a.seq - b.seq) < 0) ? b : a;
}

function merge(into: Knowledge, from: Knowledge) {
  if (compareTerms(into.term, from.term) < 0) into.term = from.term;
  into.board = later(into.board, from.board);
  for (const node in from.votes) into.votes[node] = later(into.votes[node], from.votes[node]);
  for (const id in from.requests) {
    into.requests[id] = Math.max(into.requests[id]!, from.requests[id]!);
    into.executed[id] ||= from.executed[id]!;
  }
}

function consensusOf(state: State, node: string, bounds: Bounds) {
  const has = state.has[node]!;
  const save = () => {
    if (bounds.reboots > 0 && bounds.bug !== 'unsaved vote') state.disks[node] = copyOf(has);
    return () => true;
  };
  const records = {
    terms: () => [has.term],
    boards: () => (has.board === undefined ? [] : [has.board]),
    votesOf: (voter: string) => (has.votes[voter] === undefined ? [] : [has.votes[voter]]),
    writeTerm: (term: Term) => void (has.term = term),
    writeBoard(board: Board<Entry>) {
      has.board = bounds.bug === 'forgotten grants' && board.seq === 1 ? { ...board, entries: [] } : board;
    },
    writeVote: (vote: Vote) => void (has.votes[node] = vote),
    save,
  };
  return new Consensus(records, node, state.incarnations[node]!);
}

/** One step of a node, in the order of the real one. */
function step(state: State, node: string, bounds: Bounds, isOverdue: boolean) {
  const has = state.has[node]!;
  const consensus = consensusOf(state, node, bounds);
  const execute = (id: string) => (has.executed[id] = state.executed[id] = true);
  const vote = () => {
    consensus.vote();
    consensus.takeOffice((entry) => ({ ...entry, since: 1 }));
  };
  vote();
  const entry = has.board?.entries.find(({ id }) => id === node);
  const isOwn = has.requests[node]! < 3 && state.incarnations[node] === 0;
  const isChosen = entry !== undefined && (entry.since <= consensus.chosenSeq || bounds.bug === 'unchosen grant');
  if (isChosen && isOwn && entry.state !== 'taken' && (entry.state !== 'granted' || has.requests[node] === 1)) {
    if (entry.state === 'granted') execute(node);
    state.refused[node] = entry.state === 'closed';
    has.requests[node] = 3;
  }
  const board = consensus.ownBoard;
  if (board === undefined) return;
  const decider = new Decider<string>({
    stateOf: () => 'running',
    check: () => (Object.values(has.executed).includes(true) ? ['VERSION_CHANGED', ''] : undefined),
    deadlineOf: () => 0,
    isOverdue: (_id, granted) => isOverdue && granted !== undefined,
    takeOver: execute,
    hasDuplicates: () => false,
    deleteRequest: (id) => void (has.requests[id] = 3),
  });
  const open = bounds.origins.filter((id) => [1, 2].includes(has.requests[id]!));
  const requestOf = (id: string): Request<string> => ({
    node: id,
    incarnation: 0,
    at: 0,
    claims: ['wkey'],
    redo: id,
    ...(has.requests[id] === 2 && { isEnded: true }),
  });
  const next = decider.decide(
    board.entries,
    new Map(open.map((id) => [id, requestOf(id)])),
    board.seq + 1,
    consensus.chosenSeq,
  );
  if (JSON.stringify(next) !== JSON.stringify(board.entries)) consensus.publish(next);
  consensus.changeVoters(bounds.wanted ?? bounds.voters);
  vote();
}

function* successorsOf(state: State, bounds: Bounds): Generator<[string, State]> {
  const { left } = state;
  for (const node of bounds.nodes) {
    const after = (change: (next: State) => void, spent?: keyof State['left']) => {
      const next = { ...state, has: { ...state.has, [node]: copyOf(state.has[node]!) }, disks: { ...state.disks } };
      Object.assign(next, { executed: { ...state.executed }, refused: { ...state.refused } });
      if (spent !== undefined) next.left = { ...left, [spent]: left[spent] - 1 };
      change(next);
      step(next, node, bounds, spent === 'takeovers');
      return next;
    };
    for (const from of bounds.nodes)
      yield [`${node} hears ${from}`, after((next) => merge(next.has[node]!, state.has[from]!))];
    if (left.elections > 0)
      yield [`${node} stands`, after((next) => consensusOf(next, node, bounds).stand(), 'elections')];
    if (left.takeovers > 0 && state.has[node]!.term.node === node)
      yield [`${node} takes over`, after(() => undefined, 'takeovers')];
    const giveUp = (next: State) => void (next.has[node]!.requests[node] = bounds.bug === 'withdrawn request' ? 3 : 2);
    if (left.timeouts > 0 && state.has[node]!.requests[node] === 1)
      yield [`${node} gives up`, after(giveUp, 'timeouts')];
    const reboot = (next: State) => {
      next.has[node] = copyOf(state.disks[node]!);
      next.incarnations = { ...state.incarnations, [node]: state.incarnations[node]! + 1 };
    };
    if (left.reboots > 0) yield [`${node} reboots`, after(reboot, 'reboots')];
  }
}

function firstState({ nodes, voters, origins, elections, reboots, takeovers, timeouts }: Bounds): State {
  const term = { epoch: 1, first: { voters }, n: 0, node: voters[0]!, incarnation: 0 };
  const board = { term, seq: 1, config: { voters }, configSince: 1, entries: [] };
  const knowledgeOf = (node: string): Knowledge => ({
    term,
    board,
    votes: byId(nodes, (voter) => (voters.includes(voter) ? { term, seq: 1 } : undefined)),
    requests: byId(origins, (id) => Number(id === node)),
    executed: byId(origins, () => false),
  });
  const never = byId(origins, () => false);
  const incarnations = byId(nodes, () => 0);
  const left = { elections, reboots, takeovers, timeouts };
  return {
    has: byId(nodes, knowledgeOf),
    disks: byId(nodes, knowledgeOf),
    incarnations,
    left,
    executed: never,
    refused: never,
  };
}

/** Terms and boards never change, so each is numbered once. */
function keysOfStates() {
  const numbers = new Map<string, number>();
  const known = new WeakMap<object, number>();
  const numberOf = (record: object | undefined) => {
    if (record === undefined) return 0;
    if (!known.has(record)) {
      const text = JSON.stringify(record);
      known.set(record, numbers.get(text) ?? numbers.set(text, numbers.size + 1).size);
    }
    return known.get(record)!;
  };
  const parts = ({ term, board, votes, requests, executed }: Knowledge) =>
    [term, board, ...Object.values(votes)]
      .map(numberOf)
      .concat(Object.values(requests), Object.values(executed).map(Number));
  return ({ has, disks, incarnations, left, executed, refused }: State) => {
    const all = [...Object.values(has), ...(left.reboots > 0 ? Object.values(disks) : [])];
    const rest = [incarnations, left, executed, refused].flatMap((one) => Object.values(one).map(Number));
    return String.fromCharCode(...all.flatMap(parts), ...rest);
  };
}

/** Returns the number of states, how many have a winner and a refusal, and a shortest history that breaks a rule. */
export function enumerate(bounds: Bounds) {
  const keyOf = keysOfStates();
  const seen = new Set<string>();
  let decided = 0;
  let level: [string, State][] = [['', firstState(bounds)]];
  for (let steps = 0; level.length > 0 && steps < (bounds.steps ?? Infinity); steps++) {
    const next: typeof level = [];
    for (const [history, state] of level)
      for (const [action, successor] of successorsOf(state, bounds)) {
        if (seen.size === seen.add(keyOf(successor)).size) continue;
        const { executed, refused } = successor;
        const winners = bounds.origins.filter((id) => executed[id]);
        if (winners.length > 1 || winners.some((id) => refused[id]))
          return { states: seen.size, decided, failure: history + action };
        if (winners.length === 1 && Object.values(refused).includes(true)) decided++;
        next.push([`${history}${action}; `, successor]);
      }
    level = next;
  }
  return { states: seen.size, decided, failure: undefined };
}
