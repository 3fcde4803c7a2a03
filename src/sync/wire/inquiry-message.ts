/**
 * Codec of INQUIRY, with which a node asks a peer about nodes to which it has no link (replication/inquiries.ts).
 *
 *   INQUIRY = QUESTION, id, names
 *           | ANSWER, id, actor definitions, version vector, reports
 *   report  = name, exposure, 0 | 1 and (incarnation, settled vector, wall, age)
 */
import type { ActorTable } from '../../base/actor.js';
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ACTORS } from '../../base/limits.js';
import { readName } from '../../base/name.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import { type ActorNumbers, writeActors } from './actor-numbers.js';
import { INQUIRY, readVector, writeVector } from './message.js';

const QUESTION = 0;
const ANSWER = 1;

export interface Question {
  readonly id: number;
  readonly nodes: readonly string[];
}

/** The progress of a running member. It holds for every replica that covers the vector of the answer. */
export interface RelayedProgress {
  readonly incarnation: number;
  /** As `Member.settled`. */
  readonly settled: VersionVector;
  /** The member's writes have arrived up to this time of its clock, which was `ageMs` ago. */
  readonly wall: number;
  readonly ageMs: number;
}

export interface NodeReport {
  readonly node: string;
  readonly exposure: VersionVector;
  readonly progress: RelayedProgress | undefined;
}

export interface Answer {
  readonly id: number;
  readonly vv: VersionVector;
  /** Omits the nodes of which the sender knows nothing. */
  readonly reports: readonly NodeReport[];
}

export function writeQuestion({ id, nodes }: Question): Uint8Array {
  const w = begin(QUESTION, id);
  w.uint(nodes.length);
  for (const node of nodes) w.string(node);
  return w.finish();
}

/** @param confirmed number of this node's actor definitions that the peer has confirmed */
export function writeAnswer({ id, vv, reports }: Answer, actors: ActorTable, confirmed: number): Uint8Array {
  const w = begin(ANSWER, id);
  writeActors(w, actors, confirmed);
  writeVector(w, vv);
  w.uint(reports.length);
  for (const { node, exposure, progress } of reports) {
    w.string(node);
    writeVector(w, exposure);
    w.byte(Number(progress !== undefined));
    if (progress === undefined) continue;
    w.uint(progress.incarnation);
    writeVector(w, progress.settled);
    w.uint(progress.wall);
    w.uint(progress.ageMs);
  }
  return w.finish();
}

function begin(kind: number, id: number): Writer {
  const w = new Writer();
  w.byte(INQUIRY);
  w.byte(kind);
  w.uint(id);
  return w;
}

/** Reads a message after its first byte. Errors: MALFORMED_MESSAGE, DIVERGED_WRITES. */
export function readInquiry(r: Reader, actors: ActorNumbers): Question | Answer {
  const kind = r.byte();
  const id = r.uint();
  if (kind === QUESTION) return { id, nodes: readList(r, () => readName(r)) };
  if (kind !== ANSWER) throw new MerganserError('MALFORMED_MESSAGE', `unknown kind ${kind} of an INQUIRY message`);
  actors.read(r);
  return { id, vv: readVector(r, actors), reports: readList(r, () => readReport(r, actors)) };
}

function readReport(r: Reader, actors: ActorNumbers): NodeReport {
  const node = readName(r);
  const exposure = readVector(r, actors);
  if (r.byte() === 0) return { node, exposure, progress: undefined };
  const progress = { incarnation: r.uint(), settled: readVector(r, actors), wall: r.uint(), ageMs: r.uint() };
  return { node, exposure, progress };
}

function readList<T>(r: Reader, readItem: () => T): T[] {
  const length = r.count(/* minimum bytes per item */ 1);
  if (length > MAX_ACTORS)
    throw new MerganserError('MALFORMED_MESSAGE', `an INQUIRY names ${length} nodes; the limit is ${MAX_ACTORS}`);
  return Array.from({ length }, readItem);
}
