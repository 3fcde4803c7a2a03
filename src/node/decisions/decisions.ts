/**
 * Gives conditions, unique values and takes one winner in the cluster. There is one of these for each store. Each step
 * of the driver lets the node play its parts:
 *
 *   voter       accepts terms and boards (sync/decisions/consensus.ts)
 *   candidate   begins a term if work waits and the decider is missing
 *   decider     answers the requests (sync/decisions/decider.ts), and keeps the voters in line with the servers
 *   origin      asks for its clients' writes, and executes them (requester.ts)
 *
 * Timers only choose when to stand and when to take a write over. A timer that fires early costs an election or a
 * duplicate.
 * Cost: nothing until the first decision, and nothing while no request is open and the members stay as they are.
 */
import { MerganserError } from '../../base/error.js';
import { DECISIONS } from '../../base/protocol-version.js';
import { areSameVoters, type Config, Consensus, isQuorum, votersOf } from '../../sync/decisions/consensus.js';
import { Decider, type Entry } from '../../sync/decisions/decider.js';
import type { Driver } from '../cluster/driver.js';
import type { DecisionsStatus } from '../cluster/status.js';
import type { Waits } from '../cluster/waits.js';
import type { NodeLog } from '../runtime/log.js';
import { Deciding, type Redoer } from './deciding.js';
import { Electorate, type ElectorateHost } from './electorate.js';
import { type DecidedWrite, type Obstacle, Requester, type TAKEN_OVER } from './requester.js';
import { StoredRecords } from './stored-records.js';

/** Each candidate waits this long for the one before it. */
const TURN_MS = 500;
/** A decider that runs is replaced if the board stands still for so long while a request waits. */
const STALLED_MS = 6000;
/** How long an ending node waits for its open writes, and for its successor. */
const FINISH_MS = 3000;
/** The clients of an ending node have been sent away by then, unless it has decided to stay. */
const PAUSE_MS = 10_000;
const FAILOVER_MS = 10_000;

export interface DecisionsHost extends ElectorateHost {
  readonly driver: Driver;
  readonly waits: Waits;
  /** Begins to sync the data folder. Returns a test whether it has all that the store has now. */
  save(): () => boolean;
}

export class Decisions<Redo> {
  readonly #host: DecisionsHost;
  readonly #log: NodeLog;
  readonly #records: StoredRecords<Redo>;
  readonly #electorate: Electorate;
  readonly #requester: Requester<Redo>;
  readonly #deciding: Deciding<Redo>;
  readonly #decider: Decider<Redo>;
  #ownConsensus: Consensus<Entry> | undefined;
  /** What this node has seen of the election and the board while work has waited, and since when. */
  #standstill: { readonly state: string; readonly since: number } | undefined;
  #pausedUntil = 0;
  /** The member table at the last step, if that has left nothing to do. */
  #idleAt: number | undefined;

  constructor(host: DecisionsHost, redoer: Redoer<Redo>, log: NodeLog) {
    const { engine, replicator } = host;
    this.#host = host;
    this.#log = log;
    const records = (this.#records = new StoredRecords(engine, () => host.save()));
    const electorate = (this.#electorate = new Electorate(host));
    this.#requester = new Requester(engine, records);
    this.#deciding = new Deciding({ engine, replicator, electorate, records, redoer });
    this.#decider = new Decider(this.#deciding);
    engine.decisionGuard.isNeeded = () => this.areNeeded;
  }

  /** The incarnation can rise until the node has joined. */
  get #consensus(): Consensus<Entry> {
    const { node, incarnation } = this.#host.engine.replica;
    if (!this.#hasJoined) return new Consensus(this.#records, node, incarnation);
    return (this.#ownConsensus ??= new Consensus(this.#records, node, incarnation));
  }

  /** A write before that would keep a restarted node from continuing its actor. */
  get #hasJoined(): boolean {
    return this.#host.replicator.membership.own.announced !== 'joining';
  }

  /** False if this node decides at once, because it is alone or a member is too old. */
  get areNeeded(): boolean {
    if (this.#electorate.isAlone) return !this.#records.isEmpty && this.#records.requests.size > 0;
    const { gate } = this.#host.engine;
    return gate.isInUse(DECISIONS) || gate.membersBelow(DECISIONS).length === 0;
  }

  /** Whether the node is about to send its clients away, so that a new write should wait and go to another node. */
  get isPaused(): boolean {
    return this.#host.driver.now() < this.#pausedUntil;
  }

  /** Whether a write of any node waits for this one. */
  get isBusy(): boolean {
    return this.#requester.isBusy || (this.#idleAt === undefined && !this.#records.isEmpty);
  }

  get isAwaited(): boolean {
    return this.#requester.isBusy;
  }

  /** Executes a write once the cluster has granted it. Errors: as `Requester.add`; that of a fenced store. */
  run<T>(write: DecidedWrite<Redo, T>): Promise<T | typeof TAKEN_OVER> {
    const { driver, engine } = this.#host;
    engine.checkWritable();
    const outcome = this.#requester.add(write, driver.now());
    this.#idleAt = undefined;
    driver.notifySoon();
    return outcome;
  }

  /** Called at the end of each step of the driver. */
  step(now: number): void {
    const { engine, replicator, driver } = this.#host;
    const { hash } = replicator.membership.table;
    const [records, requester] = [this.#records, this.#requester];
    this.#electorate.update(now);
    if (!requester.isBusy && (records.isEmpty || (this.#idleAt === hash && !records.hasChanged))) return;
    if (engine.isFenced) return this.stop();
    // Half a frame could show a vote without the board that its voter had.
    if (!this.#hasJoined || engine.replica.overlay !== undefined) return;
    const { dot } = engine;
    const consensus = this.#consensus;
    const obstacle = requester.isBusy ? this.#obstacle() : undefined;
    if (requester.isBusy && obstacle === undefined) engine.withoutMemoryCheck(() => engine.gate.tryUse(DECISIONS));
    this.#vote();
    const { chosenSeq, board } = consensus;
    requester.step(board?.entries.filter(({ since }) => since <= chosenSeq) ?? [], obstacle, now);
    const hasWork = this.#campaign(now);
    this.#decide(now);
    this.#vote();
    this.#idleAt = hasWork || consensus.isWaitingForDisk || records.requests.size > 0 ? undefined : hash;
    if (engine.dot === dot) return;
    driver.requestAcks();
    driver.wake(0);
    driver.notifySoon();
  }

  /** Ends the open writes, because the node stops. */
  stop(): void {
    this.#requester.stop(new MerganserError('SHUTTING_DOWN', 'the node is stopping'));
  }

  /** Call it before clients are sent away. Finishes their writes, and lets the others go on without this node. */
  async finish(): Promise<void> {
    const { driver, engine, waits } = this.#host;
    const electorate = this.#electorate;
    const { node } = engine.replica;
    this.#pausedUntil = driver.now() + PAUSE_MS;
    const isNeeded = (): boolean => {
      const { config } = this.#consensus;
      if (config === undefined || isQuorum(config, (one) => one !== node)) return false;
      const wanted = electorate.wantedVoters(config, undefined);
      return (
        !wanted.includes(node) && wanted.every((one) => electorate.isServing(one)) && this.#obstacle() === undefined
      );
    };
    await waits.waitUntil(() => engine.isFenced || (!this.#requester.isBusy && !isNeeded()), FINISH_MS);
  }

  /**
   * Makes this node the decider although its voters lack a majority. Returns false if they have one. Errors: TIMEOUT,
   * SHUTTING_DOWN.
   */
  async failOver(): Promise<boolean> {
    const { driver, engine, waits } = this.#host;
    if (!this.areNeeded || this.#obstacle() === undefined) return false;
    await waits.fresh({ timeoutMs: FINISH_MS });
    this.#electorate.assumeReached();
    engine.withoutMemoryCheck(() => engine.gate.tryUse(DECISIONS));
    this.#consensus.stand({ voters: [engine.replica.node] });
    this.#log.warn({}, 'this node decides from now on, by the order of an operator');
    driver.notifySoon();
    await waits.waitUntil(() => this.#consensus.chosenSeq > 0 && this.#obstacle() === undefined, FAILOVER_MS);
    if (this.#obstacle() === undefined) return true;
    throw new MerganserError('TIMEOUT', 'the failover is ordered, but has not ended: see merganser status');
  }

  get status(): DecisionsStatus {
    const { engine } = this.#host;
    const { node } = engine.replica;
    if (!this.areNeeded)
      return this.#electorate.isAlone ? { voters: [node], decider: node } : { voters: [], areLocal: true };
    const { config = this.#electorate.firstConfig(), currentBoard } = this.#consensus;
    return {
      voters: config ? votersOf(config) : [],
      decider: currentBoard?.term.node,
      obstacle: this.#obstacle()?.cause,
    };
  }

  #obstacle(): Obstacle | undefined {
    const electorate = this.#electorate;
    const isUp = (node: string): boolean => electorate.isUp(node);
    const isAnyDown = electorate.servers().some(({ node }) => !isUp(node));
    const { config: stored } = this.#consensus;
    const config = stored === undefined || electorate.mustReplace(stored) ? electorate.firstConfig() : stored;
    const { node: own } = this.#host.engine.replica;
    const counts = (node: string): boolean => isUp(node) && (node !== own || electorate.mayVote);
    if (config !== undefined && isQuorum(config, counts)) return undefined;
    // A node that cannot tell the voters still follows those that others choose.
    if (config === undefined || isQuorum(config, isUp))
      return { cause: electorate.describeDoubt(), isCertain: isAnyDown || electorate.servers().length === 1 };
    const voters = votersOf(config);
    const missing = voters.filter((node) => !isUp(node)).join(', ');
    const cause = voters.length === 1 ? `${missing} decides alone` : `${missing} of the voters ${voters.join(', ')}`;
    const remedy = 'repair the links, or start what is down; only if that is impossible, run merganser failover';
    return { cause: `${cause}${voters.length === 1 ? ', and' : ''} cannot be reached: ${remedy}`, isCertain: true };
  }

  #vote(): void {
    const consensus = this.#consensus;
    if (this.#electorate.mayVote) consensus.vote();
    const wasElected = consensus.ownBoard !== undefined;
    consensus.takeOffice((entry) => ({ ...entry, since: 1 }));
    if (!wasElected && consensus.ownBoard !== undefined) this.#log.info({}, 'this node decides conditions now');
  }

  /** Stands for election if it is this node's turn. Returns whether a decider has work. */
  #campaign(now: number): boolean {
    const [consensus, electorate] = [this.#consensus, this.#electorate];
    const { term, config: stored, board } = consensus;
    const isNew = stored === undefined || electorate.mustReplace(stored);
    const config = isNew ? electorate.firstConfig() : stored;
    const work = config && this.#workFor(config, isNew);
    if (config === undefined || work === undefined) {
      this.#standstill = undefined;
      return false;
    }
    const state = JSON.stringify([term, board?.seq, isNew || this.#isDeciderMissing(config)]);
    if (this.#standstill?.state !== state) this.#standstill = { state, since: now };
    const rank = this.#candidates(config).indexOf(this.#host.engine.replica.node);
    if (rank < 0 || !electorate.mayVote || !isQuorum(config, (node) => electorate.isUp(node))) return true;
    const isMissing = isNew || this.#isDeciderMissing(config);
    if (!isMissing && (work === 'leftover' || consensus.hasOwnTerm)) return true;
    if (now - this.#standstill.since >= rank * TURN_MS + (isMissing ? 0 : STALLED_MS))
      consensus.stand(isNew ? config : undefined);
    return true;
  }

  /** `awaited` is what a decider does at once. A `leftover` may have to wait for a lost origin, or for new voters. */
  #workFor(config: Config, isNew: boolean): 'awaited' | 'leftover' | undefined {
    const { board, chosenSeq, term } = this.#consensus;
    const states = new Map(board?.entries.map(({ id, state, since }) => [id, since <= chosenSeq ? state : undefined]));
    const requests = [...this.#records.requests];
    const isOpen = (id: string): boolean => states.get(id) === undefined || states.get(id) === 'granted';
    if (requests.some(([id, request]) => isOpen(id) && this.#deciding.stateOf(request) === 'running')) return 'awaited';
    if (requests.length > 0) return 'leftover';
    if (isNew) return undefined;
    const wanted = this.#electorate.wantedVoters(config, term?.node);
    return config.next === undefined && areSameVoters(config.voters, wanted) ? undefined : 'leftover';
  }

  #isDeciderMissing(config: Config): boolean {
    const { term } = this.#consensus;
    const row = term && this.#host.replicator.membership.table.get(term.node);
    return row === undefined || row.incarnation !== term?.incarnation || !this.#candidates(config).includes(row.node);
  }

  /** The voters that could decide, in the order in which they stand. A decider near its clients saves them a round trip. */
  #candidates(config: Config): string[] {
    const electorate = this.#electorate;
    const { table } = this.#host.replicator.membership;
    const up = votersOf(config).filter((node) => electorate.isUp(node) && table.get(node)?.announced !== 'joining');
    const serving = up.filter((node) => electorate.isServing(node));
    const regions = new Set([...this.#records.requests.values()].map(({ node }) => table.get(node)?.region));
    const isFar = (node: string): number => Number(!regions.has(table.get(node)?.region));
    return (serving.length > 0 ? serving : up).sort((a, b) => isFar(a) - isFar(b));
  }

  #decide(now: number): void {
    const [consensus, records, electorate] = [this.#consensus, this.#records, this.#electorate];
    const { ownBoard: board, chosenSeq } = consensus;
    if (board === undefined) return;
    const { entries, seq, config, term } = board;
    this.#deciding.update(entries, now);
    const next = this.#decider.decide(entries, records.requests, seq + 1, chosenSeq);
    if (next.length !== entries.length || next.some((entry, i) => entry !== entries[i])) consensus.publish(next);
    const mayBeFinal = (state: string): boolean => state === 'replaced' || state === 'lost';
    const locks = [...records.requests.values()].filter(({ redo }) => redo === undefined);
    const { cluster } = this.#host.engine.replica;
    if (cluster.isLinkedToAll() && locks.some((request) => mayBeFinal(this.#deciding.stateOf(request))))
      cluster.requestFinality();
    consensus.changeVoters(electorate.wantedVoters(config, term.node));
    records.deleteVotes((node) => !electorate.isMember(node) && !votersOf(config).includes(node));
  }
}
