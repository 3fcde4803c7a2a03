/** Which of two processes gets the name of a node, if they do not simply follow each other. */
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { DEFAULTS } from '../../../src/sync/options.js';
import { Lab, type LabNode } from '../lab.js';

const { reservedMs, maxReservedMs } = DEFAULTS;

/** The members `a` and `b`, and the processes of the node `n`. */
class Cluster {
  readonly lab = new Lab();
  readonly a: LabNode;
  readonly b: LabNode;
  owner: LabNode;
  #started = 100;

  constructor(options = {}) {
    this.a = this.lab.start('a', options);
    this.b = this.lab.start('b');
    this.lab.link(this.a, this.b);
    this.owner = this.start('home');
    this.connect(this.owner);
  }

  start(home: string, options = {}): LabNode {
    return this.lab.start('n', { home, incarnation: ++this.#started, isEarly: true, ...options });
  }

  connect(node: LabNode, seeds = [this.a, this.b]): void {
    for (const seed of seeds) this.lab.link(node, seed);
    this.lab.run(4_000, 50);
  }

  stopOwner(): void {
    this.owner.replicator.membership.announceStopping(this.lab.now);
    this.owner.replicator.stop(this.lab.now);
    this.lab.deliver();
    this.lab.kill(this.owner);
  }

  /** Starts a server, which exits if it is refused. Returns the refusal. */
  attempt(home: string, seed = this.a): string | undefined {
    const node = this.start(home, { joining: true });
    this.connect(node, [seed]);
    const { duplicate } = node.replicator.membership.ownIncarnation;
    if (duplicate === undefined) this.owner = node;
    else this.lab.kill(node);
    assert.equal(this.hasName(node, seed), duplicate === undefined);
    return duplicate;
  }

  hasName(node: LabNode, at = this.a): boolean {
    return at.replicator.membership.table.get('n')?.key === node.replicator.membership.own.key;
  }
}

describe('a duplicate that its supervisor keeps starting', () => {
  it.each(['stop', 'crash'])('does not get the name in a restart of the owner after a %s, nor in the next', (end) => {
    const cluster = new Cluster();
    expect(cluster.attempt('other')).toContain('another process runs as n');
    for (let restart = 0; restart < 2; restart++) {
      if (end === 'stop') cluster.stopOwner();
      else cluster.lab.kill(cluster.owner);
      for (const seed of [cluster.a, cluster.b]) expect(cluster.attempt('other', seed)).toMatch(/s left to return/);
      expect(cluster.attempt('home')).toBeUndefined();
    }
  });

  it('does not get it either if only the owner has met it, at a member that has joined since', () => {
    const cluster = new Cluster();
    const duplicate = cluster.start('other', { joining: true });
    cluster.connect(duplicate, [cluster.owner]);
    cluster.lab.kill(duplicate);
    const late = cluster.lab.start('late');
    cluster.connect(late, [cluster.b]);
    cluster.lab.kill(cluster.owner);
    expect(cluster.attempt('other', late)).toMatch(/s left to return/);
  });

  it('waits longer the longer it has tried, and gets the name of a dead node in the end', () => {
    const cluster = new Cluster();
    for (let i = 0; i < 2; i++) {
      cluster.attempt('other');
      cluster.lab.wait(6 * reservedMs);
    }
    cluster.stopOwner();
    cluster.lab.wait(5 * reservedMs);
    expect(cluster.attempt('other', cluster.b)).toMatch(/s left to return/);
    cluster.lab.wait(2 * reservedMs);
    expect(cluster.attempt('other', cluster.b)).toBeUndefined();
  });
});

describe('a replacement', () => {
  it('gets the name of a dead node at once, although a duplicate waits for it', () => {
    const cluster = new Cluster();
    cluster.attempt('other');
    cluster.lab.kill(cluster.owner);
    expect(cluster.attempt('new machine')).toBeUndefined();
  });

  it.each(['a wait', 'an eviction'])(
    'that has started early gets the name after %s, and then restarts freely',
    (by) => {
      const cluster = new Cluster();
      cluster.attempt('new machine');
      cluster.stopOwner();
      if (by === 'a wait') cluster.lab.wait(reservedMs);
      else cluster.a.replicator.membership.evict('n', false, cluster.lab.now);
      expect(cluster.attempt('new machine')).toBeUndefined();
      cluster.stopOwner();
      expect(cluster.attempt('new machine', cluster.b)).toBeUndefined();
    },
  );
});

describe('a process with writes whose incarnation is below the known one', () => {
  it('takes a later one if it has been alone, and the known process has ended before it', () => {
    const cluster = new Cluster();
    cluster.lab.kill(cluster.owner);
    const behind = cluster.start('home', { incarnation: 5 });
    behind.store.increment('calls', 3);
    for (let attempt = 0; attempt < 3; attempt++) cluster.connect(behind);
    expect([cluster.hasName(behind), cluster.b.store.counter('calls').value()]).toEqual([true, 3]);
  });

  it('stays refused while the known process runs or restarts', () => {
    const cluster = new Cluster();
    const behind = cluster.start('other', { incarnation: 5 });
    behind.store.increment('calls');
    for (let attempt = 0; attempt < 2; attempt++) cluster.connect(behind);
    cluster.stopOwner();
    cluster.connect(behind);
    expect(behind.store.replica.incarnation).toBe(5);
  });

  it('ends its run for a successor only after a long absence of the process that has replaced it', () => {
    const cluster = new Cluster();
    const { lab, a, b, owner: replaced } = cluster;
    const { membership } = replaced.replicator;
    membership.ownIncarnation.hasSuccessor = true;
    replaced.store.increment('calls');
    for (const member of [a, b]) lab.cut(replaced, member);
    expect(cluster.attempt('new machine')).toBeUndefined();
    cluster.stopOwner();
    cluster.connect(replaced);
    expect(membership.own.state).toBe('alive');
    lab.run(maxReservedMs, 500);
    cluster.connect(replaced);
    expect(membership.own.state).toBe('evicted');
    expect(membership.ownIncarnation.outnumberedBy).toBe(cluster.owner.store.replica.incarnation);
  });
});
