/** A story that leaves every kind of record of ids, and every field of a session's record. */
import { Client, Node } from '../../../../property-tests/histories/cluster.js';
import { Writer } from '../../../../src/base/bytes.js';
import { FIXED_ONE } from '../../../../src/base/fixed-point.js';
import { encodedValue, value } from '../../../../src/crdt/register/register.js';
import { Target } from '../../../../src/node/service/target.js';
import { Op } from '../../../../src/protocol/methods.js';
import { operationOf } from '../../../../src/protocol/operation-codec.js';
import { LIVE } from '../../../../src/store/replica/cells/cells.js';
import { RESERVED } from '../../../../src/store/replica/reserved-names.js';
import { EPOCH_MS, Lab } from '../../../sync/lab.js';

/** By their stored codes. */
const KINDS = 'receipt repetition debt page originals take conversion clock twins overwrites trail block undone'.split(
  ' ',
);

const CALLS = { type: 'counter', key: 'calls', options: {} };
const STATE = { type: 'register', key: 'state', options: {} };
const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** By kind: the first record that a node has stored. A session's record has three forms. */
export function allRecords(protocol: number): Record<string, string> {
  const lab = new Lab();
  const start = lab.start.bind(lab);
  lab.start = (name, options) => start(name, { ...options, protocol });
  const { now } = Date;
  // A session reads this clock to decide when it saves its whole record.
  Date.now = () => EPOCH_MS + lab.now;
  try {
    return play(lab);
  } finally {
    Date.now = now;
  }
}

function play(lab: Lab): Record<string, string> {
  const setting = { type: 'register', nodes: ['us', 'eu'] } as const;
  const [us, eu] = setting.nodes.map((name) => new Node(lab, name, setting));
  const stores = [us, eu].map(({ inLab }) => inLab.store);
  const found: Record<string, string> = {};
  const run = (ms: number): void => {
    for (let left = ms; left > 0; left -= 50) {
      for (const store of stores)
        for (const [value, hex] of valuesUnder(RESERVED.ids.prefix, store))
          if (Array.isArray(value)) found[KINDS[value[0]]] ??= hex;
      lab.run(50, 50);
    }
  };
  const noteSession = (form: string, { inLab }: Node): void => {
    found[form] = valuesUnder(RESERVED.session.prefix, inLab.store).at(-1)![1];
  };
  const balance = (store) => store.bounded('balance', { min: 0 });
  lab.link(us.inLab, eu.inLab);
  run(3000);
  lab.cut(us.inLab, eu.inLab);

  // Both regions execute an id, and then spend what it has deposited.
  for (const store of stores) {
    const deposit = (tx): void => {
      balance(tx).increment(10);
      tx.counter('deposits').increment();
      tx.map('call').set('state', 'held');
    };
    store.transaction(deposit, { id: 'deposit' });
    store.replica.cluster.ensureBackedUp = () => true;
  }
  run(2000);
  for (const store of stores) balance(store).decrement(8);

  // A client loses its answers, and sends its writes again in the other region.
  const ann = new Client('ann', us);
  const send = (isResent: boolean): void => {
    ann.send(CALLS, operationOf(Op.counter.increment, [1]), undefined, 0, isResent);
    ann.send(STATE, operationOf(Op.register.set, ['ringing']), undefined, 1, isResent);
  };
  send(/* isResent */ false);
  noteSession('session', us);
  ann.connect(eu);
  send(/* isResent */ true);
  noteSession('session in doubt', eu);
  stores[0].counter('deposits').take();
  // Duplicates in opposite orders leave a record of their twins.
  for (const [i, store] of stores.entries())
    for (const id of i === 0 ? ['busy', 'free'] : ['free', 'busy'])
      store.transaction((tx) => tx.register('line').set(id), { id });
  stores[0].counter('minutes').increment();
  stores[0].numbers.add('minutes', undefined, FIXED_ONE, FIXED_ONE / 2n);
  run(100);
  lab.link(us.inLab, eu.inLab);
  run(500);
  ann.connect(us);
  run(15_000);

  // The ids of a process that has ended age by a clock of their own.
  lab.kill(us.inLab);
  const successor = lab.start('us', { incarnation: 2 });
  stores[0] = successor.store;
  lab.link(successor, eu.inLab);
  run(6000);

  const { session } = eu.sessions.find('the session of bob');
  session.isExactlyOnce = true;
  session.bindOwner('billing');
  session.done = 2;
  session.failures.add(1, 'NOT_ALLOWED');
  session.results.keep(2, 12);
  session.writeShare(new Target('gauge', 'agents', {}), operationOf(Op.gauge.add, [1]));
  session.announceMove(['eu', 1]);
  noteSession('session with outcomes', eu);
  return found;
}

/** The reserved registers with a prefix, in the order of their names. */
function valuesUnder(prefix: string, { replica: { cells, slots } }): (readonly [value: unknown, hex: string])[] {
  const found: number[] = [];
  cells.forEach((cell) => {
    if (cells.hasFlag(cell, LIVE) && cells.name(cell).startsWith(`\u0000${prefix}`)) found.push(cell);
  });
  return found
    .sort((a, b) => (cells.name(a) < cells.name(b) ? -1 : 1))
    .map((cell) => {
      const decoded = value(slots, cells.head(cell));
      const w = new Writer();
      w.any(decoded);
      const span = encodedValue(slots, cells.head(cell));
      return [decoded, hexOf(span?.bytes.subarray(span.start, span.end) ?? w.buffer.subarray(0, w.length))];
    });
}
