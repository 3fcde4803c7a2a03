import { expect, it, vi } from 'vitest';
import { Reader, Writer } from '../../../src/base/bytes.js';
import { Engine } from '../../../src/store/engine.js';
import { ActorNumbers, writeActors } from '../../../src/sync/wire/actor-numbers.js';

it('a link shares the issuers of a reused actor with the table, and does not compare them again', () => {
  const { replica } = new Engine({ node: 'a', incarnation: 1, clock: () => 1 });
  const { actors, vv } = replica;
  const reused = actors.intern('b', 1);
  actors.addIssuers(reused, [
    { incarnation: 1, since: 0 },
    { incarnation: 2, since: 5 },
  ]);
  const [w, numbers] = [new Writer(), new ActorNumbers(replica)];
  writeActors(w, actors, 0);
  numbers.read(new Reader(w.finish()));
  numbers.toLocal(reused);
  const check = vi.spyOn(actors, 'contradictsRunning');
  numbers.recheckDivergedWrites(vv);
  expect(check).not.toHaveBeenCalled();
  numbers.checkClaimed(reused, 6);
  expect(check.mock.calls[0]?.[1]).toBe(actors.issuers(reused));
});
