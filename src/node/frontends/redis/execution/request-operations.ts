/** The operations of a Redis command in the terms of the SDK, so that both know the ids of each other (once.ts). */
import { hash } from 'node:crypto';
import { Op } from '../../../../protocol/methods.js';
import type { WriteOperation } from '../../../../store/api/requests.js';
import type { Request } from '../resp/request.js';

type Operation = Omit<WriteOperation, 'key'>;
/** Returns the operations on each key of the command. The request has passed only the check of its arity. */
type Translation = (request: Request) => Operation[];

const calls =
  (code: number | string): Translation =>
  () => [{ code }];

const adds =
  (code: number, sign = 1): Translation =>
  (request) => [{ code, amount: sign * amountAt(request, 2) }];

const addsToField =
  (code: number, fieldAt: number, at: number): Translation =>
  (request) => [{ code, name: request.name(fieldAt), amount: amountAt(request, at) }];

const forElements =
  (code: number): Translation =>
  (request) =>
    namesIn(request, 2, 1).map((element) => ({ code, element }));

const runs =
  (nameOf: (request: Request) => string): Translation =>
  (request) => [{ code: 'script', name: nameOf(request) }];

const setsFields: Translation = (request) => namesIn(request, 2, 2).map((name) => ({ code: Op.map.set, name }));

const ZADD_OPTIONS: readonly string[] = ['nx', 'xx', 'gt', 'lt', 'ch', 'incr'];

const TRANSLATIONS: ReadonlyMap<string, Translation> = new Map(
  Object.entries({
    'incr incrby incrbyfloat': adds(Op.counter.increment),
    'decr decrby': adds(Op.counter.increment, -1),
    'hincrby hincrbyfloat': addsToField(Op.map.increment, 2, 3),
    zincrby: addsToField(Op.sorted.increment, 3, 2),
    'mg.bounded.incr': adds(Op.bounded.increment),
    'mg.bounded.decr': adds(Op.bounded.decrement),
    'mg.gauge.incr': adds(Op.gauge.add),
    'mg.gauge.decr': adds(Op.gauge.add, -1),
    'mg.window.add': addsToWindow,
    'mg.log.append': calls(Op.log.append),
    'set setex psetex setnx getset mset msetnx': calls(Op.register.set),
    'del unlink': calls(Op.store.delete),
    'expire pexpire expireat pexpireat persist': calls(Op.store.expire),
    'hset hmset hsetnx': setsFields,
    hdel: forElements(Op.map.delete),
    sadd: forElements(Op.set.add),
    srem: forElements(Op.set.delete),
    zadd: setsScores,
    zrem: forElements(Op.sorted.delete),
    pfadd: forElements(Op.unique.add),
    'rpush rpushx': calls(Op.list.append),
    'lpush lpushx': calls(Op.list.prepend),
    xadd: calls(Op.stream.append),
    xtrim: calls(Op.stream.trim),
    xdel: forElements(Op.stream.delete),
    // A client sends the text of a script if the node does not know its hash.
    eval: runs((request) => hash('sha1', request.bytesAt(1))),
    evalsha: runs((request) => request.word(1)),
    fcall: runs((request) => request.text(1)),
  }).flatMap(([commands, translation]) => commands.split(' ').map((command) => [command, translation] as const)),
);

/** Any other command is a method of its own. */
export function operationsOf(request: Request, keys: readonly string[]): WriteOperation[] {
  const command = request.word(0);
  const operations = TRANSLATIONS.get(command)?.(request) ?? [{ code: command.toUpperCase() }];
  return keys.flatMap((key) => operations.map((operation) => ({ ...operation, key })));
}

function addsToWindow(request: Request): Operation[] {
  let scale = 0;
  for (let i = 2; i < request.count - 1; i++) if (request.word(i) === 'scale') scale = amountAt(request, i + 1);
  return [{ code: Op.window.add, amount: Math.round(amountAt(request, 2) * 10 ** scale) }];
}

function setsScores(request: Request): Operation[] {
  let [at, isIncrement] = [2, false];
  for (; at < request.count && ZADD_OPTIONS.includes(request.word(at)); at++)
    isIncrement ||= request.word(at) === 'incr';
  const amount = isIncrement ? amountAt(request, at) : undefined;
  return namesIn(request, at + 1, 2).map((name) => ({
    code: Op.sorted[isIncrement ? 'increment' : 'set'],
    name,
    amount,
  }));
}

/** 1 if the command leaves the amount out. */
function amountAt(request: Request, i: number): number {
  const amount = i < request.count ? Number(request.text(i)) : Number.NaN;
  return Number.isNaN(amount) ? 1 : amount;
}

function namesIn(request: Request, first: number, step: number): string[] {
  const names: string[] = [];
  for (let i = first; i < request.count; i += step) names.push(request.name(i));
  return names;
}
