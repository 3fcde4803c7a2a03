/** Tests false claims of a peer about other members. These members keep running, and keep their data. */
import { describe, expect, it } from 'vitest';
import { Reader } from '../../../src/base/bytes.js';
import { excludedUpTo } from '../../../src/sync/membership/forgetting.js';
import { isLinked, LONG_AGO } from '../../../src/sync/membership/member.js';
import { withMark, type MemberRow, statementOf } from '../../../src/sync/membership/member-table.js';
import { readProof, writeProof } from '../../../src/sync/wire/handshake.js';
import * as wire from '../../../src/sync/wire/message.js';
import { testIdentity } from '../../../src/testing/identity.js';
import { EPOCH_MS, Lab, type LabNode } from '../lab.js';
import {
  counter,
  frame,
  connect,
  hello,
  HONEST,
  LIAR,
  LINK,
  lives,
  message,
  removesAll,
  row,
  Scene,
  table,
} from '../liar.js';

const MALFORMED = 'MALFORMED_MESSAGE';

function rowOf({ replicator }: LabNode, node: string): MemberRow {
  return replicator.membership.table.get(node) as MemberRow;
}

/** Checks that the honest nodes keep replicating. Returns the codes with which the liar was disconnected. */
function outcome(scene: Scene, ms = 6000): string[] {
  const before = scene.state;
  scene.lab.run(ms);
  expect(scene.state).toEqual(before);
  scene.checkReplication();
  expect([scene.victim, scene.honest].map(({ store }) => store.isFenced)).toEqual([false, false]);
  expect(rowOf(scene.victim, 'honest')).toMatchObject({ incarnation: 1, state: 'alive', region: 'region of honest' });
  expect(rowOf(scene.honest, 'victim')).toMatchObject({ incarnation: 1, state: 'alive', region: 'region of victim' });
  return scene.codes.filter((code) => code !== 'PEER_SILENT');
}

describe('a member table from a faulty peer', () => {
  it('evicts no node', () => {
    const scene = new Scene();
    const rows = [...scene.victim.replicator.membership.table.all()].map((one) => withMark(one, 'evicted'));
    scene.receive(hello(), table(...rows));
    expect(outcome(scene)).toEqual([]);
  });

  it.each(['table', 'goodbye'])('evicts no node if that peer is a seed, and sends the claim in a %s', (claim) => {
    const scene = new Scene();
    const { lab, victim } = scene;
    const seed = lab.start('seed');
    const [link] = lab.link(victim, seed);
    lab.run(100);
    const rows = [...victim.replicator.membership.table.all()].map((one) => withMark(one, 'evicted'));
    const goodbye = wire.writeGoodbye({ code: 'EVICTED', message: 'by an operator', newestIncarnation: 0 });
    victim.replicator.receive(link, claim === 'table' ? table(...rows) : goodbye, lab.now);
    lab.run(6000);
    for (const { replicator, store } of [victim, scene.honest, seed]) {
      expect(store.isFenced).toBe(false);
      expect(replicator.membership.table.endedCount).toBe(0);
    }
  });

  it('marks no running node as down', () => {
    const scene = new Scene();
    const rows = [...scene.victim.replicator.membership.table.all()].map((one) => withMark(one, 'suspect'));
    scene.receive(hello(), table(...rows));
    expect(outcome(scene)).toEqual([]);
  });

  it.each<[string, Partial<MemberRow>]>([
    ['has left', { announced: 'closed', state: 'closed' }],
    ['is in another region', { region: 'nowhere' }],
    ['is to be dialled elsewhere', { addresses: ['ws://liar/peer'] }],
    ['goes on as another actor', { reuses: { actorIncarnation: 0, since: 1 } }],
    ['knows all that have written', { complete: true }],
    ['still searches for data', { searching: true }],
  ])('closes the connection if a row without the node’s signature says that it %s', (_, change) => {
    const scene = new Scene();
    const forged = { ...rowOf(scene.victim, 'honest'), version: 9, ...change };
    const liar = testIdentity('the liar');
    scene.receive(hello(), table({ ...forged, signature: liar.sign(statementOf(forged)) }));
    // The second attempt keeps the signature that the node made for its real row.
    scene.receive(hello(), table(forged));
    expect(outcome(scene)).toEqual([MALFORMED, MALFORMED]);
  });

  it.each([1, 2, 2 ** 41, 2 ** 52])(
    'with a process of another node, of incarnation %s, takes no place',
    (incarnation) => {
      const scene = new Scene();
      scene.receive(hello(), table(row({ node: 'honest', incarnation })));
      expect(outcome(scene)).toEqual([]);
    },
  );

  it('does not end the receiving node by naming a later process of it', () => {
    const scene = new Scene();
    scene.receive(hello(), table(row({ node: 'victim', incarnation: 9 })));
    expect(outcome(scene)).toEqual([]);
  });
});

describe('a connection', () => {
  const honest = 'key of honest 2';

  it.each<[string, Parameters<typeof hello>[0], string]>([
    ['the very process of another node', { node: 'honest', key: honest }, MALFORMED],
    ['another process with the same start', { node: 'honest' }, 'STALE_INCARNATION'],
    ['a later process of a node that runs', { node: 'honest', incarnation: 2 }, 'DUPLICATE_NODE'],
    ['a process that starts in a thousand years', { node: 'honest', incarnation: 2 ** 45 }, 'CLOCK_SKEW'],
  ])('is refused if the peer poses as %s', (_, said, code) => {
    const scene = new Scene();
    scene.receive(hello(said));
    expect(outcome(scene)).toEqual([code]);
  });

  it.each([
    ['EVICTED', 'the node was evicted'],
    ['STALE_INCARNATION', 'the node was started again'],
    ['DUPLICATE_NODE', 'another process has its name'],
  ])('that ends with %s because %s has no effect', (code, why) => {
    const scene = new Scene();
    scene.receive(hello(), wire.writeGoodbye({ code, message: why, newestIncarnation: 2 ** 41 }));
    scene.lab.run(100);
    expect(outcome(scene)).toEqual(['PEER_LEFT']);
  });
});

describe('invented nodes', () => {
  it('that start in the future leave room in the table once they have ended', () => {
    const scene = new Scene({ newcomerMs: 0 });
    const { lab, victim } = scene;
    const invented = (change: Partial<MemberRow>): Uint8Array =>
      table(...Array.from({ length: 1021 }, (_, i) => row({ node: `x${i}`, announced: 'closed', ...change })));
    // The second message moves the start of nodes that are already known.
    scene.receive(hello(), invented({}), invented({ incarnation: 2 * EPOCH_MS }));
    victim.replicator.membership.evict('liar', true, lab.now);
    lab.run(500);
    const late = lab.start('late', { incarnation: EPOCH_MS + lab.now, joining: true });
    lab.link(late, victim);
    lab.run(500);
    expect(late.store.register('mood').get()).toBe('good');
  });

  it.each(['dials', 'is dialled'])('that start in the future cause CLOCK_SKEW for a further one that %s', (role) => {
    const scene = new Scene();
    const { lab, victim } = scene;
    const rows = Array.from({ length: 256 }, (_, i) => row({ node: `x${i}`, incarnation: 2 * EPOCH_MS }));
    scene.receive(hello(), table(...rows));
    const ahead = lab.start('ahead', { incarnation: EPOCH_MS + lab.now + 60_000 });
    if (role === 'dials') lab.link(ahead, victim);
    else lab.link(victim, ahead);
    lab.run(100);
    expect(victim.closed).toMatchObject([
      { code: 'CLOCK_SKEW', message: expect.stringContaining('the start time of ahead lies 60 s in the future') },
    ]);
  });
});

// Names have no owners, so a starting node cannot tell a false row from that of a restarted node.
describe('a false row that reaches a starting node before the true one', () => {
  function misled(change: Partial<MemberRow>): { scene: Scene; starting: LabNode } {
    const scene = new Scene();
    const { lab, victim } = scene;
    const starting = lab.start('starting', { joining: true, temporaryMs: 1000 });
    connect(lab, starting, LINK);
    const closed = row({ node: 'liar', version: 2, announced: 'closed' });
    starting.replicator.receive(LINK, table(row({ node: 'honest', ...change }), closed), lab.now);
    lab.link(starting, victim);
    lab.run(6000);
    return { scene, starting };
  }

  it('misleads only that node, and only until its restart', () => {
    const { scene, starting } = misled({ incarnation: 2 });
    const { lab, victim, honest } = scene;
    expect([starting, victim].map((node) => rowOf(node, 'honest').incarnation)).toEqual([2, 1]);
    scene.checkReplication();
    expect(starting.store.digest()).toBe(honest.store.digest());
    lab.kill(starting);
    const restarted = lab.start('starting', { incarnation: 2, joining: true });
    lab.link(restarted, victim);
    lab.run(100);
    expect(rowOf(restarted, 'honest').key).toBe(rowOf(honest, 'honest').key);
  });

  it('does not get the true process evicted by calling it temporary', () => {
    // The same start time as the true process, and a larger key.
    const { scene, starting } = misled({ temporary: true });
    expect(rowOf(starting, 'honest').state).toBe('evicted');
    expect(outcome(scene, 100)).toEqual([]);
  });
});

describe('an address from the member table', () => {
  const [OWN, RELAY] = ['ws://b/peer', 'ws://relay/peer'];

  /** `a` and `b` know each other, and have no link. */
  function apart(): { lab: Lab; a: LabNode; b: LabNode } {
    const lab = new Lab();
    const [a, b] = [lab.start('a'), lab.start('b', { addresses: [OWN] })];
    lab.link(a, b);
    lab.run(100);
    lab.cut(a, b);
    return { lab, a, b };
  }

  function linksOf(...nodes: readonly LabNode[]): number[] {
    return nodes.map(({ replicator }) => [...replicator.membership.members.others()].filter(isLinked).length);
  }

  it('links no two members if a third one relays their handshake there', () => {
    const { lab, a, b } = apart();
    lab.link(a, b, false, RELAY);
    // A handshake would admit `b` at `a` in the second round, and `a` at `b` in the third.
    for (let round = 0; round < 3; round++) {
      lab.deliver();
      expect(linksOf(a, b)).toEqual([0, 0]);
    }
    lab.run(100);
    expect(a.closed).toMatchObject([{ code: 'NOT_A_MEMBER' }]);
  });

  it('gets no proof for a relay that adds the address to the row of the other member', () => {
    const { lab, a, b } = apart();
    lab.deliver();
    a.replicator.open(LINK, true, lab.now, false, undefined, RELAY);
    b.replicator.open(LINK, false, lab.now);
    b.replicator.receive(LINK, lab.takeMessages(a)[0] as Uint8Array, lab.now);
    const [greeting, proof] = lab.takeMessages(b) as [Uint8Array, Uint8Array];
    const { signature, row: original } = readProof(new Reader(proof.subarray(1)));
    a.replicator.receive(LINK, greeting, lab.now);
    a.replicator.receive(LINK, writeProof({ signature, row: { ...original, addresses: [RELAY] } }), lab.now);
    expect(lab.takeMessages(a).map(([kind]) => kind)).toEqual([wire.GOODBYE]);
  });

  it.each<[string, string, string[]]>([
    ['has kept its address', OWN, [OWN]],
    ['answers at its earlier address, and advertises none', OWN, []],
    ['has taken over the address of another member', RELAY, [RELAY]],
  ])('links a restarted member that %s', (_, dialled, addresses) => {
    const { lab, a, b } = apart();
    lab.kill(b);
    // `a` first waits for a sign of life from the earlier process.
    const restarted = lab.start('b', { incarnation: 2, joining: true, addresses, isEarly: true });
    lab.link(a, restarted, false, dialled);
    lab.run(2000);
    expect(linksOf(a, restarted)).toEqual([1, 1]);
  });

  it('links a seed at an address that it does not advertise', () => {
    const { lab, a, b } = apart();
    lab.link(a, b, true, RELAY);
    lab.run(100);
    expect(linksOf(a, b)).toEqual([1, 1]);
  });

  it.each([
    ['member', 0],
    ['member', 1],
    ['member', 2],
    ['seed', 0],
    ['seed', 1],
    ['seed', 2],
  ])('and a seed address of the same node leave one link (the %s link opens first, by %i rounds)', (first, rounds) => {
    const { lab, a, b } = apart();
    const dial = (isSeed: boolean): unknown => lab.link(a, b, isSeed, isSeed ? 'ws://service/peer' : OWN);
    dial(first === 'seed');
    for (let round = 0; round < rounds; round++) lab.deliver();
    dial(first !== 'seed');
    lab.run(100);
    expect(linksOf(a, b)).toEqual([1, 1]);
  });
});

describe('a frame', () => {
  /** Its actors are those of the liar's later process of a node. */
  function ofLater(node: 'honest' | 'victim', say: () => Uint8Array): Uint8Array {
    lives[node] = 2 ** 41;
    try {
      return say();
    } finally {
      lives[node] = 1;
    }
  }

  it.each(['honest', 'victim'] as const)(
    'with writes of a later process of %s does not end the one that runs',
    (node) => {
      const scene = new Scene();
      const actor = node === 'honest' ? 2 : 1;
      const bytes = ofLater(node, () => frame([{ actor, top: 1 }], counter(actor, 0, 7)));
      scene.receive(hello(), bytes);
      scene.lab.run(6000);
      scene.checkReplication();
      expect([scene.victim, scene.honest].map(({ store }) => store.counter('x').value())).toEqual([7, 7]);
      // Nor does it keep the node out when that is started again.
      const { lab, victim } = scene;
      lab.kill(scene.honest);
      const again = lab.start('honest', { incarnation: 2, joining: true });
      // The first attempt can tell the node to take a later number.
      for (let attempt = 0; attempt < 2; attempt++) {
        lab.link(again, victim);
        lab.run(300);
      }
      expect(rowOf(victim, 'honest').incarnation).toBe(again.store.replica.incarnation);
      expect(again.store.digest()).toBe(victim.store.digest());
    },
  );

  it('closes the connection if it claims that a running process was replaced', () => {
    const scene = new Scene();
    connect(scene.lab, scene.victim, LINK);
    // One definition: the actor of the honest node, of which a later process has issued all but the first dot.
    const taken = [0, 1, 1, 0, 0, 'honest', 1, 2, 0, 0, 8, 1];
    scene.receive(undefined, message(wire.FRAME, 0, 0, 0, 0, 0, ...taken, 1, LIAR, 9, 9));
    expect(outcome(scene)).toEqual(['DUPLICATE_NODE']);
  });
});

describe('a stranger', () => {
  /** The number of writes of a node that the victim has. */
  function dotsOf({ victim }: Scene, node: string): number {
    const { actors, vv } = victim.store.replica;
    return vv.get(actors.actorNamed({ node, incarnation: 1 }) as number);
  }

  /** The victim, after the honest node has left. */
  function afterDeparture(): Scene {
    const scene = new Scene();
    scene.victim.replicator.membership.announceServing(scene.lab.now);
    scene.honest.replicator.membership.announceClosed(scene.lab.now);
    scene.lab.run(100);
    scene.lab.kill(scene.honest);
    return scene;
  }

  it('cannot pass the handshake of one member to another', () => {
    const scene = new Scene();
    const { lab, victim, honest } = scene;
    for (const { replicator } of [victim, honest]) replicator.open(LINK, false, lab.now);
    honest.replicator.receive(LINK, lab.takeMessages(victim)[0] as Uint8Array, lab.now);
    scene.receive(undefined, ...lab.takeMessages(honest));
    expect(outcome(scene)).toEqual([MALFORMED]);
  });

  it('cannot remove the writes of a node whose name it takes', () => {
    const scene = afterDeparture();
    scene.receive(hello({ node: 'honest', incarnation: 2 }), removesAll([HONEST, dotsOf(scene, 'honest') + 1]));
    scene.lab.run(4000);
    expect(scene.victim.store.register('mood').get()).toBe('good');
  });

  it('cannot remove the data of a joining node, which trusts only the members that its seed introduces', () => {
    const lab = new Lab();
    const [honest, other] = [lab.start('honest'), lab.start('other')];
    lab.link(other, honest);
    honest.store.register('mood').set('good');
    lab.run(100);
    const victim = lab.start('victim', { joining: true });
    victim.store.increment('calls');
    lab.link(victim, honest);
    lab.run(200);
    lab.cut(victim, honest);
    connect(lab, victim, LINK);
    for (const bytes of [table(row({ node: 'accomplice' })), removesAll([HONEST, 2])])
      victim.replicator.receive(LINK, bytes, lab.now);
    lab.run(4000);
    expect(victim.store.register('mood').get()).toBe('good');
    // The seed sends the rows of the strangers back.
    const [link] = lab.link(victim, honest);
    lab.run(100);
    victim.replicator.receive(link, table(row({ node: 'accomplice', version: 2 })), lab.now);
    const established = [...victim.replicator.membership.members.others()].filter(
      ({ knownAt }) => knownAt === LONG_AGO,
    );
    expect(established.map(({ node }) => node)).toEqual(['honest', 'other']);
  });

  it('is a newcomer also under the name and the start time of a member that has left', () => {
    const scene = afterDeparture();
    const impostor = Array.from({ length: 50 }, (_, i) => testIdentity(`~${i}`)).find(
      ({ key }) => key > rowOf(scene.victim, 'honest').key,
    );
    scene.receive(hello(), table(row({}, impostor)));
    expect(scene.victim.replicator.membership.members.get('honest')).toMatchObject({
      knownAt: scene.lab.now,
      wasConnected: false,
    });
  });

  it.each(['victim', 'honest'])('cannot claim writes of %s with a list of one issuer', (node) => {
    const scene = new Scene();
    const dot = 2 ** 40;
    scene.receive(hello(), message(wire.FRAME, 0, 0, 0, 0, 0, 0, 1, 1, 0, 0, node, 1, 1, 1, dot, 1, 0, dot, dot));
    expect(outcome(scene)).toEqual([MALFORMED]);
  });

  it.each(['victim', 'honest'])('cannot claim that the running process of %s continues an actor', (node) => {
    const scene = new Scene();
    const issuers = [
      { incarnation: 0, since: 0 },
      { incarnation: 1, since: 5 },
    ];
    scene.receive(hello({ vv: [{ node, incarnation: 0, n: 0, issuers }] }));
    expect(outcome(scene)).toEqual([MALFORMED]);
  });

  it('cannot move the dot after which a restarted node has continued its actor', () => {
    const { lab, victim, honest } = new Scene();
    lab.kill(victim);
    const restarted = lab.start('victim', { incarnation: 2, joining: true });
    lab.link(restarted, honest);
    lab.run(6000);
    const { actors, self } = restarted.store.replica;
    expect(actors.issuers(self)).toHaveLength(2);
    const [dot, before] = [2 ** 40, restarted.store.vv()];
    connect(lab, restarted, LINK);
    const forged = message(wire.FRAME, 0, 0, 0, 0, 0, 0, 1, 1, 0, 0, 'victim', 1, 2, 0, 0, 1, dot, 1, 0, dot, dot);
    restarted.replicator.receive(LINK, forged, lab.now);
    lab.run(100);
    expect(restarted.store.vv()).toEqual(before);
  });

  it('cannot lock out a node that is down by naming a process of it in the far future', () => {
    const scene = afterDeparture();
    const issuers = [
      { incarnation: 1, since: 0 },
      { incarnation: 2 ** 52, since: 1000 },
    ];
    scene.receive(hello({ vv: [{ node: 'honest', incarnation: 1, n: 0, issuers }] }));
    const restarted = scene.lab.start('honest', { incarnation: 2 });
    scene.lab.link(restarted, scene.victim);
    scene.lab.run(1000);
    expect(restarted.store.register('mood').get()).toBe('good');
  });

  it('cannot make the members forget processes up to a time in the future', () => {
    const scene = new Scene();
    const ended = (i: number): MemberRow => row({ node: `x${i}`, incarnation: 2 * EPOCH_MS, announced: 'closed' });
    scene.receive(hello(), table(...Array.from({ length: 70 }, (_, i) => ended(i))));
    outcome(scene);
    expect(excludedUpTo(scene.victim.replicator.membership.own)).toBe(0);
  });

  it('loses its link some seconds after it has announced that it has left', () => {
    const scene = new Scene();
    const closed = table(row({ node: 'liar', version: 2, announced: 'closed' }));
    scene.receive(hello(), closed);
    for (let second = 0; second < 7 && scene.codes.length === 0; second++) {
      scene.lab.run(1000);
      scene.receive(undefined, closed);
    }
    expect(scene.codes).toEqual(['STALE_INCARNATION']);
  });
});
