/** Commands for estimates of the number of distinct elements, which have the type `unique` in the store. */
import type { Steps } from '../../../base/steps.js';
import { JointEstimate } from '../../../crdt/unique.js';
import { bytesIn } from '../../../store/export/json-value.js';
import type { PlainKey } from '../../../store/export/key-format.js';
import { ALL_KEYS, atLeast, type Commands, type Context, ONE_KEY } from '../command.js';
import { contentOf } from '../copy-key.js';
import { BY_NAMES, checkKeyCount, checkNames } from '../long-requests.js';
import { wrongType } from '../redis-error.js';
import type { Request } from '../request.js';

const UNION = 'elements of both regions count';

export const HYPERLOGLOGS: Commands = {
  pfadd: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: UNION,
    splitting: { ...BY_NAMES, combine: 'largest' },
    run({ store, reply }, request) {
      const unique = store.unique(request.key(1));
      checkNames(request, 2);
      const lastWrite = store.dot;
      for (const element of request.names(2)) unique.add(element);
      // An element that leaves the estimate unchanged causes no write, so the store's write counter stays the same.
      reply.oneOrZero(store.dot !== lastWrite);
    },
  },
  pfcount: {
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['read'],
    *run(context, request) {
      const { store, reply } = context;
      if (request.count === 2) return reply.integer(store.unique(request.key(1)).count());
      const all = new JointEstimate();
      yield* eachEstimate(context, request, ({ value }) => all.add(bytesIn(value)));
      return reply.integer(all.count());
    },
  },
  pfmerge: {
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['read', 'write'],
    mergeNote: UNION,
    *run(context, request) {
      checkKeyCount('PFMERGE', request.count - 1);
      const { store } = context;
      const all = new JointEstimate();
      yield* eachEstimate(context, request, ({ value }) => all.add(bytesIn(value)));
      const hasElements = all.count() > 0;
      if (hasElements) yield* store.removeBeforeCreation([request.key(1)]) ?? [];
      // Adding to the target, instead of replacing it, keeps the elements that other clients have added meanwhile.
      if (hasElements) store.addEstimate(request.key(1), all.encode());
      context.reply.ok();
    },
  },
};

/** Visits the exported estimate of each key in the request. Skips absent keys. Errors: WRONGTYPE. */
function* eachEstimate(context: Context, request: Request, visit: (estimate: PlainKey) => void): Steps<void> {
  for (let i = 1; i < request.count; i++) {
    const key = request.key(i);
    const type = context.store.type(key);
    if (type !== undefined && type !== 'unique') throw wrongType();
    for (const estimate of yield* contentOf(context, key)) visit(estimate);
    yield;
  }
}
