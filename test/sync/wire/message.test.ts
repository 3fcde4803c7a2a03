import { describe, expect, it } from 'vitest';
import { ActorTable } from '../../../src/base/actor.js';
import { Reader } from '../../../src/base/bytes.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import * as wire from '../../../src/sync/wire/message.js';
import { PROTOCOL } from '../../../src/base/protocol-version.js';
import { type Hello, readHello, writeHello } from '../../../src/sync/wire/handshake.js';
import { readHeartbeat, writeHeartbeat } from '../../../src/sync/wire/heartbeat-message.js';
import { readFragment, writeFragment } from '../../../src/sync/wire/fragment-message.js';
import { ActorNumbers } from '../../../src/sync/wire/actor-numbers.js';

const HELLO: Hello = {
  protocol: PROTOCOL,
  oldestProtocol: PROTOCOL,
  cluster: 'lab',
  node: 'a',
  incarnation: 5,
  key: 'key',
  challenge: 'challenge',
  wall: 1_700_000_000_000,
  hlc: 12,
  complete: true,
  vv: [{ node: 'ü', incarnation: 2, n: 2 ** 40, issuers: [{ incarnation: 2, since: 0 }] }],
};

function body(bytes: Uint8Array): Reader {
  const r = new Reader(bytes);
  r.byte();
  return r;
}

describe('a HELLO', () => {
  it('is decoded as it was encoded', () => {
    expect(readHello(body(writeHello(HELLO)))).toEqual(HELLO);
  });

  it('without a common version is refused, and the error names the versions of both sides', () => {
    const refused = (protocol: number, oldestProtocol: number): (() => void) => {
      return () => readHello(body(writeHello({ ...HELLO, protocol, oldestProtocol })));
    };
    expect(refused(12, 11)).toThrow('the peer supports versions 11 to 12 of the protocol, this node versions 9 to 10');
    expect(refused(8, 1)).toThrow('1 to 8 of the protocol, this node versions 9 to 10: it must first run release 0.10');
  });

  it('of a later release that supports this version is accepted, with additional fields at the end', () => {
    const later = { ...HELLO, protocol: PROTOCOL + 1 };
    const bytes = Uint8Array.of(...writeHello(later), 7, 7);
    expect(readHello(body(bytes))).toEqual(later);
  });

  it('with a name that exceeds its limit is malformed', () => {
    expect(() => readHello(body(writeHello({ ...HELLO, node: 'n'.repeat(129) })))).toThrow('over its limit');
  });
});

/** The other side has confirmed no definitions. */
const NOTHING = 0;

describe('actor numbers in messages', () => {
  function tables(): { sender: ActorTable; receiver: ActorNumbers; ours: ActorTable } {
    const sender = new ActorTable();
    sender.intern('a', 1);
    sender.intern('b', 1);
    const ours = new ActorTable();
    ours.intern('b', 1);
    return { sender, receiver: new ActorNumbers({ actors: ours, node: 'b', vv: new VersionVector() }), ours };
  }

  it('are translated by the actor’s name', () => {
    const { sender, receiver } = tables();
    const vv = new VersionVector([3, 7]);
    const bytes = wire.writeAck({ receivedDefinitions: 1, epoch: 2, nextSeq: 4, vv }, sender, NOTHING);
    const ack = wire.readAck(body(bytes), receiver);
    expect([ack.receivedDefinitions, ack.epoch, ack.nextSeq, ack.vv.dots]).toEqual([1, 2, 4, [7, 3]]);
    expect(receiver.receivedDefinitions).toBe(2);
  });

  it('are not defined again after a confirmation', () => {
    const { sender, receiver } = tables();
    const vv = new VersionVector([3, 7]);
    const first = wire.writeNack({ epoch: 0, vv }, sender, NOTHING);
    wire.readNack(body(first), receiver);
    const second = wire.writeNack({ epoch: 0, vv }, sender, 2);
    expect(second.length).toBeLessThan(first.length);
    expect(wire.readNack(body(second), receiver).vv.dots).toEqual([7, 3]);
  });

  it('without a definition, or with a gap in the definitions, are malformed', () => {
    const { sender, receiver } = tables();
    const bytes = wire.writeNack({ epoch: 0, vv: new VersionVector([1]) }, sender, 1);
    expect(() => wire.readNack(body(bytes), receiver)).toThrow('gap');
    const undefinedActor = wire.writeNack({ epoch: 0, vv: new VersionVector([1]) }, new ActorTable(), NOTHING);
    expect(() => wire.readNack(body(undefinedActor), tables().receiver)).toThrow('not defined');
  });
});

describe('small messages', () => {
  it('are decoded as they were encoded', () => {
    const memory = { share: 0.83, isFull: true };
    const beat = { sentAt: 5, echo: 3, heldMs: 1, report: { dot: 7, wall: 1_700_000_000_000, lackedKeys: 2, memory } };
    expect(readHeartbeat(body(writeHeartbeat(beat)))).toEqual(beat);
    const goodbye = { code: 'PEER_LEFT', message: 'it stops', newestIncarnation: 0, excludedUpTo: 0 };
    expect(wire.readGoodbye(body(wire.writeGoodbye(goodbye)))).toEqual(goodbye);
    const stale = { code: 'STALE_INCARNATION', message: 'closed', newestIncarnation: 2 ** 45, excludedUpTo: 7 };
    expect(wire.readGoodbye(body(wire.writeGoodbye(stale)))).toEqual(stale);
    const fragment = { epoch: 1, messageId: 2, index: 3, length: 4, bytes: Uint8Array.of(9, 8) };
    expect(readFragment(body(writeFragment(fragment)))).toEqual(fragment);
  });
});
