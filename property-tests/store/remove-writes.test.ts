import { expect, it } from 'vitest';
import type { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { store } from '../../test/store/a-store.js';
import { seeds } from '../runs.js';
import { KEYS, operate, replicate, translate } from './exchange.js';

function contentOf(db: Engine) {
  return KEYS.map((key) => [Object.fromEntries(db.map(`map ${key}`).entries()), db.register(`register ${key}`).get()]);
}

it('removing the writes of another store undoes their merge at all replicas', () => {
  for (const seed of seeds(40)) {
    const random = Random.seeded(seed);
    const [a, b, c, other] = [store('a'), store('b'), store('c'), store('other')];
    for (const db of [a, b, other]) for (let i = 0; i < 80; i++) operate(db, random);
    replicate(a, b);
    replicate(b, a);
    const before = contentOf(a);
    for (const db of [a, b, c]) replicate(other, db);
    replicate(a, c);
    for (const db of random.chance(50) ? [a] : [a, b])
      for (const key of KEYS.flatMap((name) => [`map ${name}`, `register ${name}`]))
        db.removeWrites(key, translate(other.replica.vv, other, db));
    replicate(a, b);
    for (const db of [a, c]) replicate(b, db);
    expect([a, b, c].map(contentOf), `seed ${seed}`).toEqual([before, before, before]);
    expect([b.digest(), c.digest()], `seed ${seed}`).toEqual([a.digest(), a.digest()]);
  }
});
