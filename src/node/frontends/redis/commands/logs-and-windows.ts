/** The `MG.` commands for capped logs and windows. The comment of each handler begins with the syntax of its arguments. */
import { Window } from '../../../../store/api/handles.js';
import { atLeast, type Command, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import type { Request } from '../resp/request.js';
import { storedValueOf, textOf } from '../strings/stored-text.js';
import { amountIn, optionsIn } from './live-arguments.js';

function read(arity: number, run: Command['run']): Command {
  return { arity, keys: ONE_KEY, effects: ['read'], run };
}

export const LOGS_AND_WINDOWS: Commands = {
  'mg.log.append': {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: 'the newest entries of both stay',
    run: append,
  },
  'mg.log.last': read(atLeast(2), last),
  'mg.log.size': read(2, ({ store, reply }, request) => reply.integer(store.log(request.key(1)).size())),
  'mg.window.add': { arity: atLeast(2), keys: ONE_KEY, effects: ['write'], mergeNote: 'both count', run: add },
  'mg.window.sum': read(atLeast(3), sum),
  'mg.window.today': read(atLeast(3), today),
  'mg.window.series': read(atLeast(4), series),
};

/** KEY VALUE [CAP n] [RAISE] [AT time] */
function append({ store, reply }: Context, request: Request): void {
  const { at, raise, ...settings } = optionsIn(request, 3, ['cap', 'raise', 'at']);
  store.log(request.key(1), { ...settings, raise: raise === 1 }).append(storedValueOf(request.bytesAt(2)), { at });
  reply.ok();
}

/** KEY [n]. Replies with pairs of a time and a value, the newest last. */
function last({ store, reply }: Context, request: Request): void {
  optionsIn(request, 3, []);
  const log = store.log(request.key(1));
  const count = request.count > 2 ? request.clamped(2) : 10;
  const entries = log.listLast(count);
  reply.array(Math.min(count, log.size()));
  for (const { at, value } of entries) {
    reply.array(2);
    reply.integer(Math.floor(at));
    reply.bulk(textOf(value));
  }
}

/** KEY [n] [BUCKET ms] [KEEP ms] [RAISE] [SCALE places] [AT time] */
function add({ store, reply }: Context, request: Request): void {
  const {
    amount,
    options: { at, raise, ...settings },
  } = amountIn(request, ['bucket', 'keep', 'raise', 'scale', 'at']);
  store.window(request.key(1), { scale: 0, ...settings, raise: raise === 1 }).add(amount, at);
  reply.ok();
}

/** KEY ms [SCALE places]. Replies with the sum of the buckets that began in the last `ms` milliseconds. */
function sum(context: Context, request: Request): void {
  const { window, show } = open(context, request, 3);
  show(Window.sumOfLast(window, request.integer(2)));
}

/** KEY ZONE [SCALE places] [BUCKET ms] */
function today(context: Context, request: Request): void {
  const { window, show } = open(context, request, 3);
  show(window.today(request.text(2)));
}

/** KEY SPAN STEP [SCALE places]. Replies with pairs of a start and a sum, the present step last. */
function series(context: Context, request: Request): void {
  const { window, show } = open(context, request, 4);
  const { from, step, sums } = window.recent(request.integer(2), request.integer(3));
  const { reply } = context;
  reply.array(sums.length);
  for (const [i, n] of sums.entries()) {
    reply.array(2);
    reply.integer(from + i * step);
    show(n);
  }
}

/** With SCALE, sums are decimal texts, as those of INCRBYFLOAT are. Without it, they count units of the last place. */
function open(
  { store, reply }: Context,
  request: Request,
  optionsAt: number,
): { window: Window; show: (n: number) => void } {
  const settings = optionsIn(request, optionsAt, ['scale', 'bucket']);
  const { scale = 0 } = settings;
  return {
    window: store.window(request.key(1), { ...settings, scale }),
    show: (n) => (scale === 0 ? reply.integer(n) : reply.bulk(n.toFixed(scale))),
  };
}
