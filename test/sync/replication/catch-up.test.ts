import { describe, expect, it, vi } from 'vitest';
import { BEGIN, CHUNK, COMMIT, FRAGMENT, FRAME } from '../../../src/sync/wire/message.js';
import { type LabNode, pair } from '../lab.js';

const DATA = new Set([FRAME, FRAGMENT, BEGIN, CHUNK, COMMIT]);

/** Makes enough writes that a node without them is far behind. */
function writeMany({ store }: LabNode): void {
  for (let i = 0; i < 3000; i++) store.increment(`k${i}`);
}

/** Lets a node send heartbeats and acknowledgements, but no frames. */
function loseFrames({ replicator }: LabNode): void {
  const outputs = replicator.outputs.bind(replicator);
  vi.spyOn(replicator, 'outputs').mockImplementation(() =>
    outputs().filter((output) => output.kind !== 'send' || !DATA.has(output.bytes[0] as number)),
  );
}

describe('a source that sends heartbeats but no frames', () => {
  it('does not delay the writes between other nodes', () => {
    const { lab, a, b } = pair();
    const c = lab.start('c');
    writeMany(c);
    loseFrames(c);
    lab.link(c, a);
    lab.link(c, b);
    lab.run(500);
    a.store.increment('calls');
    lab.run(50);
    expect(b.store.counter('calls').value()).toBe(1);
  });

  it('is replaced after half a minute, and not before', () => {
    const { lab, a, b } = pair();
    writeMany(a);
    lab.run(500);
    loseFrames(a);
    const joining = lab.start('c', { joining: true });
    lab.link(joining, a);
    lab.run(100);
    lab.link(joining, b);
    lab.run(29_000);
    expect(joining.store.size).toBe(0);
    lab.run(2000);
    expect(joining.store.size).toBe(3000);
  });
});

it('a peer that has received the same transfer first does not send it too', () => {
  const { lab, a, b } = pair();
  const c = lab.start('c');
  writeMany(c);
  loseFrames(c);
  lab.link(c, a);
  lab.run(500);
  vi.mocked(c.replicator).outputs.mockRestore();
  lab.link(c, b);
  lab.run(5000);
  expect([a.store.size, b.store.size]).toEqual([0, 3000]);
});
