/** Tests whose refusal stops the writes of a node that has no link. */
import { describe, expect, it } from 'vitest';
import { Reader } from '../../../src/base/bytes.js';
import { readGoodbye, writeGoodbye } from '../../../src/sync/wire/message.js';
import { Lab, type LabNode } from '../lab.js';
import { connect, hello, LINK } from '../liar.js';

const NEWCOMER_MS = 2000;

/** Two members that have lost their link, and are no newcomers to each other. `b` is still joining. */
function apart(hasSecret = false): { lab: Lab; a: LabNode; b: LabNode } {
  const lab = new Lab();
  const [a, b] = [lab.start('a', { hasSecret, newcomerMs: NEWCOMER_MS }), lab.start('b', { joining: true })];
  lab.link(a, b);
  lab.run(100);
  lab.cut(a, b);
  return { lab, a, b };
}

/** Sends messages to a node over a new connection. */
function send(lab: Lab, { replicator }: LabNode, ...messages: readonly Uint8Array[]): void {
  replicator.open(LINK, false, lab.now);
  for (const bytes of messages) replicator.receive(LINK, bytes, lab.now);
}

function stopsWrites(lab: Lab, { store }: LabNode): boolean {
  lab.wait(4000);
  return store.isFenced;
}

function helloOf({ replicator }: LabNode, change: Parameters<typeof hello>[0] = {}): Uint8Array {
  const { node, key } = replicator.membership.own;
  return hello({ node, key, ...change });
}

describe.each(['EVICTED', 'STALE_INCARNATION'])('a refusal with %s', (code) => {
  const goodbye = { code, message: 'go', newestIncarnation: 9 };

  it('stops no writes if it is the first message of a stranger', () => {
    const { lab, a } = apart();
    send(lab, a, writeGoodbye(goodbye));
    expect(stopsWrites(lab, a)).toBe(false);
  });

  it('stops no writes if a stranger has joined to send it', () => {
    const lab = new Lab();
    const alone = lab.start('alone');
    connect(lab, alone, LINK);
    alone.replicator.receive(LINK, writeGoodbye(goodbye), lab.now);
    expect(stopsWrites(lab, alone)).toBe(false);
  });

  it.each<[string, Parameters<typeof hello>[0]]>([
    ['an earlier process', { incarnation: 0 }],
    ['a process with another key', { key: 'another key' }],
    ['a link in order to take a later incarnation', { vv: [{ node: 'b', incarnation: 7, n: 1 }] }],
  ])('stops no writes if a stranger poses as a member that has refused %s', (_, change) => {
    const { lab, a, b } = apart();
    send(lab, b, helloOf(a, change));
    const real = readGoodbye(new Reader((lab.takeMessages(b).at(-1) as Uint8Array).subarray(1)));
    expect(real.code).toBe('STALE_INCARNATION');
    send(lab, a, helloOf(b), writeGoodbye({ ...real, ...goodbye }));
    expect(stopsWrites(lab, a)).toBe(false);
  });

  /** `a` cannot tell the new process of `b` from a stranger. */
  const ofRestartedMember = [hello({ node: 'b', incarnation: 2 }), writeGoodbye(goodbye)];

  it('stops the writes if a restarted member with the secret sends it', () => {
    const { lab, a } = apart(true);
    send(lab, a, ...ofRestartedMember);
    expect(stopsWrites(lab, a)).toBe(true);
  });

  it('stops the writes if a restarted member keeps repeating it', () => {
    const { lab, a } = apart();
    send(lab, a, ...ofRestartedMember);
    lab.wait(NEWCOMER_MS / 2);
    send(lab, a, ...ofRestartedMember);
    lab.wait(NEWCOMER_MS / 2);
    expect(stopsWrites(lab, a)).toBe(false);
    send(lab, a, ...ofRestartedMember);
    expect(stopsWrites(lab, a)).toBe(true);
  });

  it('stops no writes if the node had a link before a stranger repeats it', () => {
    const { lab, a, b } = apart();
    send(lab, a, writeGoodbye(goodbye));
    lab.link(a, b);
    lab.wait(NEWCOMER_MS);
    lab.cut(a, b);
    send(lab, a, writeGoodbye(goodbye));
    expect(stopsWrites(lab, a)).toBe(false);
  });

  it('stops the writes if a member dials the node to send it', () => {
    const { lab, a, b } = apart();
    if (code === 'EVICTED') b.replicator.membership.evict('a', true, lab.now);
    else lab.link(lab.start('a', { incarnation: 2 }), b);
    lab.run(100);
    // Without a wire of the lab, the order to evict does not arrive.
    b.replicator.open(LINK, true, lab.now);
    b.replicator.receive(LINK, helloOf(a), lab.now);
    send(lab, a, ...lab.takeMessages(b));
    expect(stopsWrites(lab, a)).toBe(true);
    expect(a.replicator.membership.rejection).toContain(code);
  });
});
