/** Commands for HyperLogLogs: sketches that estimate a number of distinct elements. Their store type is `unique`. */
import { Registers } from '../../../../crdt/sketches/hyperloglog.js';
import { ALL_KEYS, atLeast, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { checkNames } from '../execution/request-keys.js';
import { wrongType } from '../resp/redis-error.js';
import { checkKeyCount } from '../execution/request-limits.js';
import type { Request } from '../resp/request.js';

/** For docs/build/redis.md: the outcome if two regions use the command concurrently. */
const UNION = 'elements of both regions count';

export const HYPERLOGLOGS: Commands = {
  pfadd: {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: UNION,
    run({ store, reply }, request) {
      const unique = store.unique(request.key(1));
      // Check the lengths of all elements (from argument 2 on) first, so that an invalid one does not leave half a
      // write.
      checkNames(request, 2);
      const lastWrite = store.dot;
      store.withCheckedMemory(() => {
        for (const element of request.names(2)) unique.add(element);
      });
      // Reply 1 if the sketch has changed. `store.dot` counts local writes, and `add` writes only for a change.
      reply.oneOrZero(store.dot !== lastWrite);
    },
  },
  pfcount: {
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['read'],
    run(context, request) {
      const { store, reply } = context;
      if (request.count === 2) return reply.integer(store.unique(request.key(1)).count());
      checkKeyCount('PFCOUNT', request.count - 1);
      return reply.integer(unionOf(context, request).estimate());
    },
  },
  pfmerge: {
    targetAt: 1,
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['read', 'write'],
    mergeNote: UNION,
    run(context, request) {
      // The first key is the target, and is also one of the sources.
      checkKeyCount('PFMERGE', request.count - 1);
      const union = unionOf(context, request);
      if (union.used > 0) context.store.addEstimate(request.key(1), union);
      context.reply.ok();
    },
  },
};

/** The union of the sketches of all keys in the request. Errors: WRONGTYPE. */
function unionOf({ store }: Context, request: Request): Registers {
  let union: Registers | undefined;
  for (let i = 1; i < request.count; i++) {
    const type = store.type(request.key(i));
    if (type === undefined) continue;
    if (type !== 'unique') throw wrongType();
    const registers = store.registersOf(request.key(i));
    if (union === undefined) union = registers.copy();
    else union.join(registers);
  }
  return union ?? new Registers();
}
