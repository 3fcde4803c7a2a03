/**
 * Codec of the BARRIER message, with which a node asks another for its version vector (replication/barrier.ts).
 *
 *   BARRIER = REQUEST, id
 *           | ANSWER, id, actor definitions, version vector, hash of the member table
 *
 * The version vector refers to actors (authors of writes) by the sender's numbers. The *actor definitions* before it
 * map these numbers to actors. Only the definitions that the receiver has not confirmed yet are included.
 */
import type { ActorTable } from '../../base/actor.js';
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import { type ActorNumbers, writeActors } from './actor-numbers.js';
import { BARRIER, readVector, writeVector } from './message.js';

const REQUEST = 0;
const ANSWER = 1;

interface BarrierRequest {
  readonly kind: 'request';
  /** Increases with every request of a process. */
  readonly id: number;
}

export interface BarrierAnswer {
  readonly kind: 'answer';
  /** The id of the newest request that the sender has received. */
  readonly id: number;
  /** The sender's version vector, and the hash of its member table at the same moment. */
  readonly vv: VersionVector;
  readonly tableHash: number;
}

export function writeBarrierRequest(id: number): Uint8Array {
  const w = new Writer();
  w.byte(BARRIER);
  w.byte(REQUEST);
  w.uint(id);
  return w.finish();
}

/** @param confirmed number of this node's actor definitions that the peer has confirmed (actor-numbers.ts) */
export function writeBarrierAnswer(answer: BarrierAnswer, actors: ActorTable, confirmed: number): Uint8Array {
  const w = new Writer();
  w.byte(BARRIER);
  w.byte(ANSWER);
  w.uint(answer.id);
  writeActors(w, actors, confirmed);
  writeVector(w, answer.vv);
  w.uint(answer.tableHash);
  return w.finish();
}

/** Reads a message after its first byte, and adds its actor definitions to `actors`. Errors: MALFORMED_MESSAGE. */
export function readBarrier(r: Reader, actors: ActorNumbers): BarrierRequest | BarrierAnswer {
  const kind = r.byte();
  const id = r.uint();
  if (kind === REQUEST) return { kind: 'request', id };
  if (kind !== ANSWER) throw new MerganserError('MALFORMED_MESSAGE', `unknown kind ${kind} of a BARRIER message`);
  actors.read(r);
  return { kind: 'answer', id, vv: readVector(r, actors), tableHash: r.uint() };
}
