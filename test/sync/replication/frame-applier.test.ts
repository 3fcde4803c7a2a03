import { expect, it, vi } from 'vitest';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import { Engine } from '../../../src/store/engine.js';
import type { Link } from '../../../src/sync/link.js';
import { FrameApplier } from '../../../src/sync/replication/frame-applier.js';
import type { FrameClaims } from '../../../src/sync/replication/frame-claims.js';
import { ReceiveStream } from '../../../src/sync/replication/receive-stream.js';
import { ActorNumbers } from '../../../src/sync/wire/actor-numbers.js';

const NO_CELLS = new Uint8Array(0);

/** Applies one frame of each of two postponed peers. Each frame builds on a write that the other one brings. */
function applyJointly(secondBody: Uint8Array): { kinds: string[]; streams: ReceiveStream[] } {
  const { replica } = new Engine({ node: 'own', incarnation: 1, clock: () => 0 });
  const [us, eu] = [replica.actors.intern('us', 1), replica.actors.intern('eu', 1)];
  const top = new VersionVector([0, 1, 1]);

  function streamWith(brought: number, needed: number, body: Uint8Array): [Link, ReceiveStream] {
    const stream = new ReceiveStream(new ActorNumbers(replica));
    // The frames are not real messages, so no definitions of actors have preceded them.
    vi.spyOn(stream.actors, 'checkRaised').mockReturnValue();
    stream.postpone(0, 0.9, 0, 100);
    stream.startEpoch(1);
    const entries = [
      { actor: brought, base: 0, top: 1 },
      { actor: needed, base: 1, top: 1 },
    ];
    const empty = { ghostFloor: new VersionVector(), body, bytes: 0, full: false };
    stream.park({ ...empty, entries, top, seq: 0, hlc: 0, parkedAt: 200 });
    return [{} as Link, stream];
  }

  const streams = new Map([streamWith(us, eu, NO_CELLS), streamWith(eu, us, secondBody)]);
  const claims = { verify: () => true } as unknown as FrameClaims;
  const outcomes = new FrameApplier(replica, 1000, claims, () => false).apply(streams, 200);
  return { kinds: outcomes.map(({ kind }) => kind), streams: [...streams.values()] };
}

it('ends the postponement of each peer whose frames are applied jointly', () => {
  const { kinds, streams } = applyJointly(NO_CELLS);
  expect(kinds).toEqual(['applied', 'applied']);
  expect(streams.map(({ postponed }) => postponed)).toEqual([undefined, undefined]);
});

it('decodes no frame twice: it refuses those that were decoded before an invalid frame of another peer', () => {
  const { kinds, streams } = applyJointly(Uint8Array.of(0xff));
  expect(kinds).toEqual(['invalid', 'unusable']);
  expect(streams.map(({ parked }) => parked.length)).toEqual([0, 0]);
});
