/**
 * The stored bytes of the records of ids and sessions. Those of a release must stay readable, because its nodes,
 * journals and backups have them. golden.json has what each release wrote in the story of all-records.ts.
 */
import { describe, expect, it } from 'vitest';
import { Node } from '../../../../property-tests/histories/cluster.js';
import { Reader } from '../../../../src/base/bytes.js';
import { OLDEST_PROTOCOL } from '../../../../src/base/protocol-version.js';
import { KINDS } from '../../../../src/store/features/ids/duplicates/record-kinds.js';
import { RESERVED } from '../../../../src/store/replica/reserved-names.js';
import { Lab } from '../../../sync/lab.js';
import { allRecords } from './all-records.js';
import GOLDEN from './golden.json' with { type: 'json' };

it('has bytes for each kind', () => {
  const known = Object.keys({ ...GOLDEN['0.8'], ...GOLDEN['0.9'] });
  expect(known).toEqual(expect.arrayContaining(Object.keys(KINDS)));
});

it('writes the bytes of this release', () => {
  expect(allRecords(OLDEST_PROTOCOL)).toEqual({ ...GOLDEN['0.10'], ...GOLDEN['0.11'] });
});

describe.each(['0.10 beside 0.9', '0.10'])('a record of release %s', (release) => {
  it.each(['block', 'page'])('of the kind %s makes its id a duplicate', (kind) => {
    const { store } = new Lab().start('ap');
    const record = new Reader(Buffer.from(GOLDEN[release][kind], 'hex')).any();
    store.reservedRegister(`${RESERVED.ids.prefix}golden`).set(record);
    const deposit = (tx): void => {
      tx.bounded('balance', { min: 0 }).increment(10);
      tx.counter('deposits').increment();
      tx.map('call').set('state', 'held');
    };
    expect(store.transaction(deposit, { id: 'deposit' }).duplicate).toBe(true);
  });
});

describe.each([
  ['0.8', 'receipt'],
  ['0.9', 'block'],
])('a record of release %s', (release, receipt) => {
  const RECORD = `${RESERVED.ids.prefix}golden`;
  const SESSION = 'the session of ann';

  function nodeWith(kind: string) {
    const node = new Node(new Lab(), 'ap', { type: 'register', nodes: ['ap'] });
    const name = kind.startsWith('session') ? RESERVED.session.prefix + SESSION : RECORD;
    node.inLab.store.reservedRegister(name).set(new Reader(Buffer.from(GOLDEN[release][kind], 'hex')).any());
    return node;
  }

  it.each([receipt, 'page'])('of the kind %s makes its id a duplicate', (kind) => {
    const { ids } = nodeWith(kind).inLab.store;
    const name = { kind: 'id', owner: '', id: 'deposit', scope: undefined } as const;
    expect(ids.once.execute(name, { keys: ['balance', 'deposits', 'call'], operations: [] }, () => undefined)).toBe(
      'duplicate',
    );
  });

  it.each(['repetition', 'originals', 'session'])('of the kind %s makes a resent write a duplicate', (kind) => {
    const { once } = nodeWith(kind).inLab.store.ids;
    const resend = (write) => once.execute({ kind: 'repetition', session: SESSION, write, sinceDot: 0 }, [], () => {});
    expect([resend(1), resend(3)]).toEqual(['duplicate', 'executed']);
  });

  it.each([
    [receipt, ['balance', 'deposits', 'call']],
    ['repetition', ['calls']],
    ['debt', ['balance']],
    ['take', ['deposits']],
    ['conversion', ['minutes']],
    ['overwrites', ['state']],
  ])('of the kind %s names its keys', (kind, keys) => {
    expect(nodeWith(kind).inLab.store.ids.keysOfRecord(`\u0000${RECORD}`)).toEqual(keys);
  });

  it('of a session lets its client continue', () => {
    const { session } = nodeWith('session with outcomes').sessions.find(SESSION);
    const { done, failures, isExactlyOnce, owner, results } = session;
    expect([done, failures.codeOf(1), isExactlyOnce, owner]).toEqual([2, 'NOT_ALLOWED', true, 'billing']);
    expect(results.list()).toEqual([[2, Uint8Array.of(125, 12)]]);
  });
});
