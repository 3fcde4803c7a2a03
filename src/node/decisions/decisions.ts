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
import type { Claim } from '../../base/claims.js';
import { MerganserError } from '../../base/error.js';
import { areSameVoters, type Config, Consensus, isQuorum, votersOf } from '../../sync/decisions/consensus.js';
import { Decider, type Entry } from '../../sync/decisions/decider.js';
import type { Driver } from '../cluster/driver.js';
import type { DecisionsStatus } from '../cluster/status.js';
import type { Waits } from '../cluster/waits.js';
import type { NodeLog } from '../runtime/log.js';
import { Deciding, type Redoer } from './deciding.js';
import { Electorate, type ElectorateHost, nameOfProcess } from './electorate.js';
import {
  type DecidedWrite,
  DECISION_MS,
  hashOfClient,
  type Obstacle,
  Requester,
  type TAKEN_OVER,
} from './requester.js';
import { StoredRecords } from './stored-records.js';

/** Each candidate waits this long for the one before it. */
const TURN_MS = 500;
/** A decider that runs is replaced if the board stands still for so long while a request waits. */
const STALLED_MS = 6000;
/** How long an ending node waits for its open writes, and for its successor. */
const FINISH_MS = 3000;
/** Voters that are up may still be unable to vote, for example without a working disk. */
const SILENT_MS = 15_000;
const FAILOVER_MS = 10_000;

export interface DecisionsHost extends ElectorateHost {
  readonly driver: Driver;
  readonly waits: Waits;
  /** Begins to sync the data folder. Returns a test whether it has all that the store has now. */
  save(): () => boolean;
}

export interface OpenWrite {
  readonly claims: readonly Claim[];
  readonly whenOver: (signal: AbortSignal) => Promise<void>;
}

export class Decisions<Redo> {
  readonly #host: DecisionsHost;
  readonly #log: NodeLog;
  readonly #records: StoredRecords<Redo>;
  readonly #electorate: Electorate;
  readonly #requester: Requester<Redo>;
  readonly #deciding: Deciding<Redo>;
  readonly #decider: Decider<Redo>;
  #own: { readonly incarnation: number; readonly consensus: Consensus<Entry> } | undefined;
  /** What this node has seen of the election and the board while work has waited, and since when. */
  #standstill: { readonly state: string; readonly since: number } | undefined;
  /** The last chosen board while a request has waited, and since when. */
  #chosen: { readonly board: string; readonly since: number } | undefined;
  #hasFinished = false;
  /** Set while the cluster needs a decider outside this region. */
  #lostRegion: string | undefined;
  /** The member table at the last step, if that has left nothing to do and no record has changed since. */
  #idleAt: number | undefined;

  constructor(host: DecisionsHost, redoer: Redoer<Redo>, log: NodeLog) {
    const { engine, replicator } = host;
    this.#host = host;
    this.#log = log;
    const wake = (): void => void (this.#idleAt = undefined);
    const records = (this.#records = new StoredRecords(engine, () => host.save(), wake));
    const electorate = (this.#electorate = new Electorate(host));
    this.#requester = new Requester(engine, records);
    this.#deciding = new Deciding({ engine, replicator, electorate, records, redoer });
    this.#decider = new Decider(this.#deciding);
    engine.decisionGuard.isNeeded = () => this.areNeeded;
  }

  /** The incarnation of a process can rise. */
  get #consensus(): Consensus<Entry> {
    const { node, incarnation } = this.#host.engine.replica;
    if (this.#own?.incarnation !== incarnation)
      this.#own = { incarnation, consensus: new Consensus(this.#records, node, incarnation) };
    return this.#own.consensus;
  }

  /** A write before that would keep a restarted node from continuing its actor. */
  get #hasJoined(): boolean {
    return this.#host.replicator.membership.own.announced !== 'joining';
  }

  /** False if this node decides at once, because it is alone. */
  get areNeeded(): boolean {
    return !this.#electorate.isAlone || (!this.#records.isEmpty && this.#records.requests.size > 0);
  }

  /** Whether the node is about to send its clients away, so that a new write should wait and go to another node. */
  get isPaused(): boolean {
    const { announced } = this.#host.replicator.membership.own;
    return (this.#hasFinished &&= announced !== 'alive');
  }

  /** Whether a write of any node waits for this one. */
  get isBusy(): boolean {
    return this.#requester.isBusy || (this.#idleAt === undefined && !this.#records.isEmpty);
  }

  get isAwaited(): boolean {
    return this.#requester.isBusy;
  }

  get isDecider(): boolean {
    return this.#consensus.ownBoard !== undefined && this.#consensus.chosenSeq > 0;
  }

  /** Has a decider elected outside a region that is lost, although no write waits. Undefined ends that. */
  electOutside(region: string | undefined): void {
    this.#lostRegion = this.areNeeded ? region : undefined;
  }

  /** Executes a write once the cluster has granted it. Errors: as `Requester.add`; that of a fenced store. */
  run<T>(write: DecidedWrite<Redo, T>): Promise<T | typeof TAKEN_OVER> {
    const { driver, engine } = this.#host;
    engine.checkWritable();
    if (this.isPaused) throw new MerganserError('SHUTTING_DOWN', 'the node is stopping');
    const outcome = this.#requester.add(write, driver.now());
    this.#idleAt = undefined;
    driver.notifySoon();
    return outcome;
  }

  /** The requests of a session that another connection has left open. */
  openWritesOf(session: string): OpenWrite[] {
    if (this.#records.isEmpty) return [];
    const client = hashOfClient(session);
    const isOpen = (id: string): boolean => {
      const state = this.#consensus.board?.entries.find((entry) => entry.id === id)?.state;
      return this.#records.requests.has(id) && state !== 'closed' && state !== 'done';
    };
    // Without a majority, the outcome may stay open for long, and plain writes must go on.
    const whenOver = (id: string, signal: AbortSignal): Promise<void> =>
      this.#host.waits
        .waitUntil(() => signal.aborted || !isOpen(id) || this.#obstacle() !== undefined, DECISION_MS)
        .catch(() => undefined);
    return [...this.#records.requests]
      .filter(([id, request]) => request.client === client && request.redo !== undefined && isOpen(id))
      .map(([id, { claims }]) => ({ claims, whenOver: (signal) => whenOver(id, signal) }));
  }

  /** Called at the end of each step of the driver. */
  step(now: number): void {
    const { engine, replicator, driver } = this.#host;
    const { hash } = replicator.membership.table;
    const [records, requester] = [this.#records, this.#requester];
    this.#electorate.update(now);
    const isNeeded = requester.isBusy || this.#lostRegion !== undefined;
    if (!isNeeded && (records.isEmpty || this.#idleAt === hash)) return;
    if (engine.isFenced) return this.stop();
    // Half a frame could show a vote without the board that its voter had.
    if (!this.#hasJoined || engine.replica.overlay !== undefined)
      return requester.step(
        [],
        { cause: 'this node is still receiving the data of its cluster', isCertain: false },
        now,
      );
    const { dot } = engine;
    const consensus = this.#consensus;
    const obstacle = isNeeded ? this.#obstacle() : undefined;
    this.#vote();
    const { chosenSeq, board } = consensus;
    requester.step(board?.entries.filter(({ since }) => since <= chosenSeq) ?? [], obstacle, now);
    this.#deciding.endOrphans();
    const hasWork = this.#campaign(now);
    this.#decide(now);
    this.#vote();
    const isIdle = !hasWork && !consensus.isWaitingForDisk && records.requests.size === 0 && engine.dot === dot;
    this.#idleAt = isIdle ? hash : undefined;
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
    const { engine, waits } = this.#host;
    const electorate = this.#electorate;
    const { node } = engine.replica;
    this.#hasFinished = true;
    const isNeeded = (): boolean => {
      const { config } = this.#consensus;
      if (config === undefined || isQuorum(config, (one) => one !== node)) return false;
      const wanted = electorate.wantedVoters(config, undefined);
      return (
        !wanted.includes(node) && wanted.every((one) => electorate.isServing(one)) && this.#obstacle() === undefined
      );
    };
    await waits.waitUntil(() => engine.isFenced || (!this.#requester.isBusy && !isNeeded()), FINISH_MS);
    // A request that outlasted this process could keep its keys from the others.
    this.stop();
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
    if (!this.areNeeded) return { voters: [node], decider: node };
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
    const counts = (node: string): boolean => isUp(node) && (node !== own || this.#mayVote);
    if (config !== undefined && isQuorum(config, counts)) {
      if (this.#host.driver.now() - (this.#chosen?.since ?? Number.POSITIVE_INFINITY) < SILENT_MS) return undefined;
      const remedy = 'see merganser status at each, and start or evict the servers that are down';
      return { cause: `most of the voters ${votersOf(config).join(', ')} do not vote: ${remedy}`, isCertain: true };
    }
    // A node that cannot tell the voters still follows those that others choose.
    if (config === undefined || isQuorum(config, isUp))
      return { cause: electorate.describeDoubt(), isCertain: isAnyDown || electorate.servers().length === 1 };
    const voters = votersOf(config);
    const missing = voters.filter((node) => !isUp(node)).join(', ');
    const cause = voters.length === 1 ? `${missing} decides alone` : `${missing} of the voters ${voters.join(', ')}`;
    const remedy = 'repair the links, or start what is down; only if that is impossible, run merganser failover';
    return { cause: `${cause}${voters.length === 1 ? ', and' : ''} cannot be reached: ${remedy}`, isCertain: true };
  }

  get #mayVote(): boolean {
    const { newcomers = [] } = this.#consensus.term?.first ?? {};
    return this.#electorate.mayVote || newcomers.includes(nameOfProcess(this.#host.engine.replica));
  }

  #vote(): void {
    const consensus = this.#consensus;
    if (this.#mayVote) consensus.vote();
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
    const canVote = config !== undefined && isQuorum(config, (node) => electorate.isUp(node));
    this.#noteProgress(canVote && work === 'awaited', now);
    if (config === undefined || work === undefined) {
      this.#standstill = undefined;
      return false;
    }
    const state = JSON.stringify([term, board?.seq, isNew || this.#isDeciderMissing(config)]);
    if (this.#standstill?.state !== state) this.#standstill = { state, since: now };
    const rank = this.#candidates(config).indexOf(this.#host.engine.replica.node);
    if (rank < 0 || !this.#mayVote || !canVote) return true;
    const isMissing = isNew || this.#isDeciderMissing(config);
    if (!isMissing && (work === 'leftover' || consensus.hasOwnTerm)) return true;
    if (now - this.#standstill.since >= rank * TURN_MS + (isMissing ? 0 : STALLED_MS))
      consensus.stand(isNew ? config : undefined);
    return true;
  }

  #noteProgress(isAwaited: boolean, now: number): void {
    const { board, chosenSeq } = this.#consensus;
    const chosen = chosenSeq === 0 ? (this.#chosen?.board ?? '') : JSON.stringify([board?.term, chosenSeq]);
    if (!isAwaited) this.#chosen = undefined;
    else if (this.#chosen?.board !== chosen) this.#chosen = { board: chosen, since: now };
  }

  /** `awaited` is what a decider does at once. A `leftover` may have to wait for a lost origin, or for new voters. */
  #workFor(config: Config, isNew: boolean): 'awaited' | 'leftover' | undefined {
    const { board, chosenSeq, term } = this.#consensus;
    const states = new Map(board?.entries.map(({ id, state, since }) => [id, since <= chosenSeq ? state : undefined]));
    const requests = [...this.#records.requests];
    const isOpen = (id: string): boolean => states.get(id) === undefined || states.get(id) === 'granted';
    if (requests.some(([id, request]) => isOpen(id) && this.#deciding.stateOf(request) === 'running')) return 'awaited';
    if (requests.length > 0 || this.#lostRegion !== undefined) return 'leftover';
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
    const up = votersOf(config).filter((node) => {
      const row = table.get(node);
      return electorate.isUp(node) && row?.announced !== 'joining' && row?.region !== this.#lostRegion;
    });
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
    consensus.changeVoters(electorate.wantedVoters(config, term.node));
    records.deleteVotes((node) => !electorate.isMember(node) && !votersOf(config).includes(node));
  }
}
