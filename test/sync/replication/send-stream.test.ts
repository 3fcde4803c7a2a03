import { describe, expect, it } from 'vitest';
import { ActorTable } from '../../../src/base/actor.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import { LazyPush } from '../../../src/sync/replication/lazy-push.js';
import { SendStream } from '../../../src/sync/replication/send-stream.js';
import { EVERY_ACTOR } from '../../../src/sync/replication/sent-changes.js';

/** A stream in epoch 3 with three frames of 100 bytes in flight. */
function sending(): SendStream {
  const stream = new SendStream(new LazyPush(new ActorTable(), undefined, true, 0), 0);
  stream.startEpoch(new VersionVector([0]), 3, 0, 0);
  for (let n = 1; n <= 3; n++) stream.noteSent(EVERY_ACTOR, new VersionVector([n]), 100, n * 10);
  return stream;
}

describe('a send stream', () => {
  it('keeps frames in flight until they are acknowledged, in order', () => {
    const stream = sending();
    expect([stream.unackedBytes, stream.unacked.length]).toEqual([300, 3]);
    stream.noteAcked(3, 2, 60);
    expect([stream.unackedBytes, stream.unacked.length, stream.progressAt]).toEqual([100, 1, 60]);
    stream.noteAcked(3, 3, 70);
    expect([stream.unackedBytes, stream.unacked.length]).toEqual([0, 0]);
  });

  it('ignores acknowledgements of an earlier epoch', () => {
    const stream = sending();
    stream.noteAcked(2, 3, 60);
    expect(stream.unacked).toHaveLength(3);
  });

  it('starts an epoch from the version vector of the peer, with nothing in flight', () => {
    const stream = sending();
    stream.startEpoch(new VersionVector([1]), 4, 0, 90);
    const { sent, epoch, seq, full, unackedBytes, unacked } = stream;
    expect([sent.vv.dots, epoch, seq, full, unackedBytes, unacked]).toEqual([[1], 4, 0, false, 0, []]);
  });

  it('sends an empty frame after it abandoned a bulk transfer, so that the peer drops the chunks', () => {
    const stream = sending();
    const vv = new VersionVector([3]);
    const isDue = [stream.isDue(vv)];
    stream.startEpoch(vv, 4, 0, 90, true);
    isDue.push(stream.isDue(vv));
    stream.noteSent(EVERY_ACTOR, vv, 10, 90);
    expect([...isDue, stream.isDue(vv)]).toEqual([false, true, false]);
  });
});
