// The program of the first release's tutorial. Its type has another name here, because peak is now built in.
import { createNode } from 'merganser';
import { connect } from 'merganser/client';
import * as kit from 'merganser/types';
import { addSubject, checkLaws, newStatistics, Random, runSeed, unobserved } from 'merganser/testing';

function report(slots, head, actor, dot, n) {
  return kit.overwrite(slots, head, actor, dot, n, kit.NUMBERS);
}

function value(slots, head) {
  let most = 0;
  for (let slot = head; slot !== 0; slot = slots.next(slot)) {
    if (slots.actor(slot) === kit.CELL) continue; // not an actor's: a note of the codec
    most = Math.max(most, slots.value(slot));
  }
  return most;
}

const crest = {
  tag: 64, // 64 to 255, the same in every process, for ever
  name: 'crest',
  fields: false,
  causal: true, // what a state lacks, though it was seen, was removed
  live: kit.anyLive,
  ghost: (slots, head) => !kit.anyLive(slots, head),
  merge: (slots, head, lctx, from, other, rctx) => kit.mergeDots(slots, head, lctx, from, other, rctx, kit.NUMBERS),
  forget(slots, head, rctx) {
    kit.forgetDots(slots, head, rctx, kit.NUMBERS);
    return head;
  },
  write: (slots, head, w, top) => kit.writeChain(slots, head, w, top, undefined),
  read: (slots, r, context) => kit.readChain(slots, r, context, false),
  canonical(slots, head, w) {
    for (const actor of kit.actorsInOrder(slots, head)) {
      const slot = slots.find(head, actor);
      if (slots.value(slot) === 0) continue;
      kit.writeActor(slots, actor, w);
      w.uint(slots.dot(slot));
      w.int(slots.value(slot));
    }
  },
  clone: kit.cloneChain,
  free: (slots, head) => slots.freeChain(head),
};

class Crest extends kit.Handle {
  constructor(access, key) {
    super(access, key, crest.tag);
  }

  report(n) {
    if (!(Number.isSafeInteger(n) && n > 0))
      throw new kit.MerganserError('BAD_ARGUMENT', `a crest is above 0, not ${n}`);
    if (n <= this.value()) return;
    const { slots, self } = this.access.replica;
    this.access.mutate(this.writable(), (head, dot) => report(slots, head, self, dot, n));
  }

  clear() {
    if (this.value() === 0) return;
    const { slots, self } = this.access.replica;
    this.access.mutate(this.readable(), (head, dot) => report(slots, head, self, dot, 0));
  }

  value() {
    return value(this.access.replica.slots, this.head);
  }
}

const methods = [
  { method: 'report', code: 208, shape: 'integer', kind: 'write' },
  { method: 'clear', code: 209, shape: 'none', kind: 'write' },
  { method: 'value', code: 210, shape: 'none', kind: 'read' },
];
kit.registerType({
  crdt: crest,
  open: (access, key) => new Crest(access, key),
  remove: (handle) => handle.clear(),
  methods,
});

const subject = {
  crdt: crest,
  draw: (random) => (random.chance(20) ? { kind: 'clear' } : { kind: 'report', n: random.between(1, 9) }),
  perform(slots, head, self, dot, { kind, n }) {
    if (kind === 'clear') return value(slots, head) === 0 ? undefined : report(slots, head, self, dot, 0);
    return n <= value(slots, head) ? undefined : report(slots, head, self, dot, n);
  },
  value,
  model: (events) => Math.max(0, ...unobserved(events, events).map(({ op }) => op.n ?? 0)),
  // The same through a store's handles, for worlds of whole nodes.
  onStore: {
    perform(store, key, { kind, n }) {
      if (kind === 'clear') store.open('crest', key).clear();
      else store.open('crest', key).report(n);
    },
    value: (store, key) => store.open('crest', key).value(),
    removed: () => [{ op: { kind: 'clear' } }],
    lives: (shown) => shown > 0,
    kinds: ['report', 'clear'],
  },
};

for (let seed = 1; seed <= 100; seed++) checkLaws(subject, Random.seeded(seed), { steps: 40 });
console.log('the laws hold');

addSubject(subject);
const failures = [];
for (let seed = 1; seed <= 1; seed++) {
  const failure = runSeed(seed, newStatistics(), { types: ['crest'] });
  if (failure !== undefined) failures.push(failure);
}
console.log('worlds that failed:', failures.length);

const larger = {
  ...crest,
  merge(slots, head, lctx, from, other, rctx) {
    const before = value(slots, head);
    const merged = crest.merge(slots, head, lctx, from, other, rctx);
    for (let slot = merged; slot !== 0 && before > value(slots, merged); slot = slots.next(slot))
      slots.setValue(slot, before);
    return merged;
  },
};
try {
  for (let seed = 1; seed <= 100; seed++) checkLaws({ ...subject, crdt: larger }, Random.seeded(seed), { steps: 40 });
} catch (error) {
  console.log(error.name);
}

const us = await createNode({ region: 'us', listen: '127.0.0.1:0' });
const eu = await createNode({ region: 'eu', join: [us.url] });
us.store.open('crest', 'calls/up').report(7);
eu.store.open('crest', 'calls/up').report(9);
await Promise.all([us.waitFor(eu.store.token()), eu.waitFor(us.store.token())]);
console.log(us.store.open('crest', 'calls/up').value(), us.store.type('calls/up'));

const db = await connect(us.url);
const calls = db.open('crest', 'calls/up');
await calls.write('report', [12]);
console.log(await calls.read('value'));
await db.delete('calls/up');
console.log(await calls.read('value'), us.store.keys());

await db.close();
await Promise.all([us.close(), eu.close()]);
