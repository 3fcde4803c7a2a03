/**
 * What evicted nodes can still spend. From outside, a dead node looks like one that is only cut off.
 *
 *   alone         it stops at its published limits, because no other node confirms higher ones
 *   accompanied   another evicted node may confirm them, or may have done so, so it can spend all its rights
 *   off           an operator has declared that, in a reserved register
 *
 * The member table forgets a row after a while, or when a new process takes the name. So a second register has a *record*
 * of each evicted server, until it and its company return. With partitions, one declaration in the cluster store covers all copies.
 */
import type { EvictedNode } from '../../replica/cluster-view.js';
import type { Replica } from '../../replica/replica.js';
import type { CellWriter } from '../cell-writer.js';
import { MAX_MEMBERS } from '../../../base/limits.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import type { Actor } from '../../../base/actor.js';
import { headOfReserved, readReserved, writeReserved } from '../reserved-values.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';

const DECLARATION: string = reservedKey(RESERVED.evictedAreOff);
export const EVICTION_RECORDS: string = reservedKey(RESERVED.evictions);
const RECORD_MS = 200;

export type EvictedState = 'alone' | 'accompanied' | 'off';
/** A hybrid timestamp, and the incarnation of each node. */
type Declaration = readonly [time: number, nodes: readonly (readonly [string, number])[]];
type StoredRecord = readonly [node: string, incarnation: number, hadCompany: boolean];

interface EvictionRecord extends Actor {
  /** Whether another evicted node may have run at the same time. */
  readonly hadCompany: boolean;
}

interface Host {
  readonly evicted: EvictedNodes;
  /** Whether an evicted copy has certainly ended. */
  readonly isGone: (copy: EvictedNode) => boolean;
  /** Whether a node reports a copy that is no member here. */
  readonly hasUnmetCopy: () => boolean;
}

export class EvictedNodes {
  /** Set for the copy of a partition. */
  host: Host | undefined;
  #lastAwaited: readonly string[] = [];
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  #recordedAt = Number.NEGATIVE_INFINITY;
  /** The decoded records, and the sum of the dots of their writes. */
  #decoded: { readonly dots: number; readonly records: readonly EvictionRecord[] } = { dots: 0, records: [] };

  constructor(replica: Replica, writer: CellWriter) {
    this.#replica = replica;
    this.#writer = writer;
  }

  /** The evicted nodes that may still run. */
  get suspects(): EvictedNode[] {
    const evicted = this.#evicted;
    const off = evicted.length === 0 ? [] : this.#namesOff;
    return evicted.filter((one) => !off.includes(one.node) && this.host?.isGone(one) !== true);
  }

  /** The servers of which an evicted node may still bring unknown writes: itself, and its company. */
  get awaited(): string[] {
    const servers = this.suspects.filter(({ temporary }) => !temporary);
    const company = servers.length === 0 ? [] : this.#records.filter(({ hadCompany }) => hadCompany);
    return [...new Set([...[...servers, ...company].map(({ node }) => node), ...this.#handedOver])].sort();
  }

  /** An awaited copy may have ended by handing its writes to a new one, which has yet to bring them. */
  get #handedOver(): string[] {
    const { host } = this;
    if (host === undefined || this.#lastAwaited.length === 0) return [];
    if (host.evicted.awaited.length === 0 && !host.hasUnmetCopy()) return [];
    const settled = [...this.#namesOff, ...this.#replica.cluster.otherRuns().map(({ node }) => node)];
    return this.#lastAwaited.filter((node) => !settled.includes(node));
  }

  /** Whether any suspect is accompanied. */
  get haveCompany(): boolean {
    const { suspects } = this;
    return suspects.length > 1 || suspects.some((one) => this.#hadCompany(one));
  }

  /** Whether this node was evicted with others that are still away. Only they may know what its last process has spent. */
  get awaitsOwnCompany(): boolean {
    return (
      this.#records.some(({ node, hadCompany }) => hadCompany && node === this.#replica.node) && this.#isCompanyAway
    );
  }

  /** Undefined unless the node is evicted. */
  stateOf(name: string): EvictedState | undefined {
    if (!this.#evicted.some(({ node }) => node === name)) return undefined;
    if (this.#namesOff.includes(name)) return 'off';
    return this.suspects.some((one) => one.node !== name || this.#hadCompany(one)) ? 'accompanied' : 'alone';
  }

  /** Brings the records up to date. @param now of a monotonic clock */
  record(now: number): void {
    const { cluster } = this.#replica;
    if (now - this.#recordedAt < RECORD_MS || !cluster.isServing()) return;
    this.#recordedAt = now;
    this.#lastAwaited = this.awaited;
    const [before, suspects] = [this.#records, this.suspects];
    const isCompanyAway = this.#isCompanyAway;
    const kept = before.filter((record) => this.#isAway(record) || (record.hadCompany && isCompanyAway));
    const lacksRecord = (one: EvictedNode): boolean =>
      suspects.length > 1 ? !this.#hadCompany(one) : !before.some((record) => isRecordOf(record, one));
    const added = suspects
      .filter((one) => !one.temporary && lacksRecord(one))
      .map(({ node, incarnation }): EvictionRecord => ({ node, incarnation, hadCompany: suspects.length > 1 }));
    if (added.length > 0 || kept.length < before.length)
      this.#write(EVICTION_RECORDS, [...kept, ...added].slice(-2 * MAX_MEMBERS).map(encodeRecord));
  }

  /** The hybrid timestamp of the last declaration; 0 if there is none. */
  get declaredAt(): number {
    return this.host?.evicted.declaredAt ?? Math.max(0, ...this.#declarations.map(([time]) => time));
  }

  /** Declares that all evicted nodes are off. Returns those for which that is new. Errors: those of writes. */
  declareOff(): string[] {
    const names = this.suspects.map(({ node }) => node);
    if (names.length === 0) return [];
    const time = this.#replica.clock.next();
    this.#write(DECLARATION, [time, this.#evicted.map(({ node, incarnation }) => [node, incarnation])]);
    return names;
  }

  get #namesOff(): string[] {
    if (this.host !== undefined) return this.host.evicted.#namesOff;
    const declared = new Map(this.#declarations.flatMap(([, nodes]) => nodes));
    return this.#evicted.flatMap(({ node, incarnation }) => (declared.get(node) === incarnation ? node : []));
  }

  get #evicted(): readonly EvictedNode[] {
    const { cluster } = this.#replica;
    const forgotten = new Map<string, EvictedNode>();
    for (const { node, incarnation } of this.#records)
      if (cluster.incarnationOf(node) === undefined) forgotten.set(node, { node, incarnation, temporary: false });
    return forgotten.size === 0 ? cluster.evicted() : [...cluster.evicted(), ...forgotten.values()];
  }

  get #isCompanyAway(): boolean {
    const away = this.#records.filter((record) => record.hadCompany && this.#isAway(record));
    const off = away.length === 0 ? [] : this.#namesOff;
    return away.some(({ node }) => !off.includes(node));
  }

  #isAway({ node, incarnation }: EvictionRecord): boolean {
    const hasReturned = (this.#replica.cluster.incarnationOf(node) ?? 0) > incarnation;
    return !hasReturned && this.host?.isGone({ node, incarnation, temporary: false }) !== true;
  }

  #hadCompany(one: EvictedNode): boolean {
    return this.#records.some((record) => isRecordOf(record, one) && record.hadCompany);
  }

  get #records(): readonly EvictionRecord[] {
    const { slots } = this.#replica;
    const head = headOfReserved(this.#replica, EVICTION_RECORDS);
    let dots = 0;
    for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) dots += slots.dot(slot);
    if (dots !== this.#decoded.dots) {
      const all = readReserved<StoredRecord[]>(this.#replica, EVICTION_RECORDS).flat();
      this.#decoded = {
        dots,
        records: [...new Map(all.map((record) => [record.join(), record])).values()].map(decodeRecord),
      };
    }
    return this.#decoded.records;
  }

  get #declarations(): Declaration[] {
    return readReserved(this.#replica, DECLARATION);
  }

  #write(key: string, content: Declaration | readonly StoredRecord[]): void {
    writeReserved(this.#replica, this.#writer, key, content);
  }
}

function encodeRecord({ node, incarnation, hadCompany }: EvictionRecord): StoredRecord {
  return [node, incarnation, hadCompany];
}

function decodeRecord([node, incarnation, hadCompany]: StoredRecord): EvictionRecord {
  return { node, incarnation, hadCompany };
}

function isRecordOf({ node, incarnation }: EvictionRecord, one: EvictedNode): boolean {
  return node === one.node && incarnation === one.incarnation;
}
