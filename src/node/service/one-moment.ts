/** Runs a call on one key without a pause, so that no client, disk or region sees a part of it. */
import { finish, isSteps, type Steps } from '../../base/steps.js';
import { addsContent, Op, typeOf } from '../../protocol/methods.js';
import { type Pieces, totalLength } from '../../protocol/pieces.js';
import type { Engine } from '../../store/engine.js';
import { type Attempt, LONG_ANSWER_BYTES } from '../memory/read-pace.js';

/** Yjs docs and collections may have to wait for other work, and isolate their steps by themselves. */
function isOnOneKey(code: number): boolean {
  return code === Op.store.delete || (typeOf(code) ?? 'doc') !== 'doc';
}

/** Makes a write on one key take a single step, which must follow at once. A refused write changes nothing. */
export function* writeAtOnce<T>(store: Engine, code: number, steps: Steps<T>): Steps<T> {
  if (!isOnOneKey(code)) return yield* steps;
  const { moment } = store.replica;
  return moment.run(() => {
    if (addsContent(code)) return store.transaction((): unknown => finish(steps)) as T;
    moment.neverRefuse();
    return finish(steps);
  });
}

/** If `value` is a lazy read of one key, makes its `encoding` take a single step, which must follow at once. */
export function readAtOnce(store: Engine, code: number, value: unknown, encoding: Attempt<Pieces>): Attempt<Pieces> {
  if (!isSteps(value) || !isOnOneKey(code)) return encoding;
  let bytes = 0;
  function* steps(): Steps<Pieces> {
    const pieces = store.replica.moment.run(() => finish(encoding.steps));
    bytes = totalLength(pieces);
    // `ReadPace` discards a long answer at this point if there is no room for it.
    if (bytes >= LONG_ANSWER_BYTES) yield;
    return pieces;
  }
  return { steps: steps(), bytes: () => bytes };
}
