import { describe, expect, it, vi } from 'vitest';
import { NO_CLUSTER } from '../../../../src/store/replica/cluster-view.js';
import { Engine } from '../../../../src/store/engine.js';
import { writeDots } from '../../../../src/store/replica/tokens/dot-codec.js';
import { readToken, SEED } from '../../../../src/store/replica/tokens/session-token.js';
import { Random } from '../../../../src/testing/random.js';
import { pair } from '../../../sync/lab.js';

function written(): Engine {
  const store = new Engine({ node: 'ü', incarnation: 2 ** 40, clock: () => 0 });
  for (let i = 0; i < 1000; i++) store.increment('k');
  return store;
}

describe('a session token', () => {
  it('names the visible writes, and is the same for equal states', () => {
    const { lab, a, b } = pair();
    a.store.increment('k');
    b.store.increment('k');
    b.store.increment('k');
    lab.run(100);
    expect(a.store.token()).toBe(b.store.token());
    expect(readToken(a.store.token())).toEqual([
      { node: 'a', incarnation: 1, n: 1 },
      { node: 'b', incarnation: 1, n: 2 },
    ]);
  });

  it('is short', () => {
    expect(written().token().length).toBeLessThan(30);
  });

  it('of another node is covered once its writes have arrived', () => {
    const { lab, a, b } = pair();
    a.store.increment('k');
    const token = a.store.token();
    expect([a.store.coverageOf(token).check(), b.store.coverageOf(token).check()]).toEqual(['yes', 'not yet']);
    expect(b.store.coverageOf(token).missing).toEqual([{ node: 'a', incarnation: 1, n: 1 }]);
    lab.run(100);
    expect(b.store.coverageOf(token).check()).toBe('yes');
    expect(b.store.counter('k').value()).toBe(1);
  });

  it('assigns no number to an actor that only a token names', () => {
    const store = new Engine({ node: 'b', incarnation: 1, clock: () => 0 });
    expect(store.coverageOf(written().token()).check()).toBe('not yet');
    expect(store.replica.actors.size).toBe(1);
  });

  it('with many nodes is examined in parts, and completely in the end', () => {
    const store = new Engine({ node: 'b', incarnation: 1, clock: () => 0 });
    const examined: string[] = [];
    const isFinal = (node: string): boolean => {
      examined.push(node);
      return node === 'n999';
    };
    store.host.cluster = { ...NO_CLUSTER, isFinal };
    const invented = Array.from({ length: 1000 }, (_, i) => ({ node: `n${i}`, incarnation: 1, n: 1 }));
    const coverage = store.coverageOf(writeDots(invented, SEED));
    expect([coverage.check(), examined.length]).toEqual(['not yet', 16]);
    while (coverage.check() !== 'lost') expect(examined.length).toBeLessThan(1000);
  });

  it('with one missing write is examined once per check', () => {
    const store = new Engine({ node: 'b', incarnation: 1, clock: () => 0 });
    const isFinal = vi.fn(() => false);
    store.host.cluster = { ...NO_CLUSTER, isFinal };
    expect(store.coverageOf(written().token()).check()).toBe('not yet');
    expect(isFinal).toHaveBeenCalledTimes(1);
  });

  it('that is truncated or modified is refused', () => {
    const store = written();
    const token = store.token();
    const random = Random.seeded(1);
    const wrong = ['', 'x', 'AA', 'a b', `${token}A`, token.toUpperCase(), 'A'.repeat(100_000)];
    for (let i = 0; i < token.length; i++) {
      wrong.push(token.slice(0, i));
      const other = String.fromCharCode(97 + random.below(26));
      if (other !== token[i]) wrong.push(token.slice(0, i) + other + token.slice(i + 1));
    }
    for (const text of wrong) expect(() => store.coverageOf(text).check()).toThrow('session token');
    expect(store.coverageOf(token).check()).toBe('yes');
  });
});
