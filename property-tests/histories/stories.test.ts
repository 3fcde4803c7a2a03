/** For each condition of src/store/features/ids/repairs/supersession.ts, the shortest history that needs it. */
import { expect, it } from 'vitest';
import { play } from './cluster.js';
import { History } from './history.js';
import type { Setting } from './steps.js';
import { verdictOf } from './verdict.js';

const THREE = ['us', 'eu', 'ap'];
const REGISTER: Setting = { type: 'register', nodes: ['us', 'eu'] };
const DOCUMENT: Setting = { type: 'document', nodes: ['us', 'eu'] };

/** The name, the setting, the steps, and then the fields and the ttl that the nodes show. */
const STORIES: readonly (readonly [string, Setting, string, string])[] = [
  ['order', REGISTER, 'ann sets ringing. ann fails over to eu. ann deletes', 'nothing'],
  ['twins', REGISTER, 'ann sets ringing with an id. bob sets ringing with an id. bob deletes', 'nothing'],
  [
    'close after failing back',
    REGISTER,
    'ann sets ringing. ann fails over to eu. ann deletes. ann fails over to us. ann closes',
    'nothing',
  ],
  [
    'redelivered after the end',
    REGISTER,
    'ann sets ringing with an id. ann fails over to eu. ann deletes. ann sets ringing with an id',
    'nothing',
  ],
  [
    'redelivered removal',
    REGISTER,
    'ann deletes with an id. ann sets ringing. ann fails over to eu. ann deletes. ann deletes with an id',
    'nothing',
  ],
  [
    'redelivered after many removals',
    REGISTER,
    `ann deletes with an id. ann fails over to eu. ${'ann sets in. ann deletes. '.repeat(7)}ann fails over to us. ann sets ringing. ann fails over to eu. ann deletes. ann deletes with an id`,
    'nothing',
  ],
  [
    'fragment of a repair',
    DOCUMENT,
    'ann sets ringing for an hour with an id. ann increments. ann fails over to eu. ann deletes. bob sets ringing for an hour with an id',
    '1, an hour',
  ],
  [
    'ended while a region is down',
    { ...REGISTER, nodes: THREE, lostNode: 'ap' },
    'ann sets ringing. ann fails over to eu. ann deletes with an id',
    'nothing',
  ],
  [
    'repair before the retry',
    { ...REGISTER, isLinked: true },
    'ann sets ringing with an id. ann fails over to eu. ann sets answered. us hears eu. bob sets ringing with an id',
    'ringing, never',
  ],
  [
    'retry',
    REGISTER,
    'bob fails over to us. bob deletes with an id. ann sets ringing. ann fails over to eu. ann deletes with an id',
    'ringing, never',
  ],
  [
    'retried deletion',
    { ...REGISTER, nodes: THREE },
    'ann deletes with an id. ann fails over to eu. ann sets ringing. ann fails over to ap. ann deletes with an id. eu meets ap',
    'ringing, never',
  ],
  [
    'replaced twin',
    { ...REGISTER, nodes: THREE },
    'bob sets ringing with an id. us meets ap. ann sets answered. ann fails over to eu. ann sets ringing with an id',
    'answered, never',
  ],
  [
    'late duplicate',
    REGISTER,
    'ann sets ringing with an id. ann fails over to eu. ann sets answered. bob sets ringing with an id',
    'ringing, never',
  ],
  [
    'duplicate after an original',
    REGISTER,
    'bob sets ringing with an id. ann sets held, resent to eu. bob fails over to us. bob sets ringing with an id',
    'held, never',
  ],
  [
    'equal original',
    { ...DOCUMENT, nodes: THREE, isLinked: true },
    'ann sets ringing. us meets eu. ann fails over to eu. ann sets answered, resent to ap',
    'sales answered, never',
  ],
  [
    'original without a trace',
    { ...DOCUMENT, isLinked: true },
    'bob sets ringing. us meets eu. ann sets answered, resent to eu',
    'sales answered, never',
  ],
  [
    'equal twin',
    { ...DOCUMENT, nodes: THREE, isLinked: true },
    'bob fails over to us. bob sets ringing with an id. cy sets ringing with an id. cy deletes. ann sets answered, resent to eu',
    'sales answered, never',
  ],
  [
    'missed update',
    DOCUMENT,
    'ann sets ringing. ann deletes. bob sets ringing. ann updates to answered, resent to eu',
    'sales answered, never',
  ],
  [
    'written after failing back',
    REGISTER,
    'ann sets a, resent to eu. bob deletes. ann fails over to us. ann sets b',
    'b, never',
  ],
  [
    'equal write of another client',
    { ...DOCUMENT, isLinked: true },
    'bob sets ringing. us meets eu. bob fails over to us. bob updates to answered. ann updates to answered, resent to eu. cy updates to held',
    'sales answered, never',
  ],
  [
    'a set overwrites an equal one',
    { ...DOCUMENT, isLinked: true },
    'bob fails over to us. bob sets ringing. ann sets ringing, resent to eu. cy deletes',
    'nothing',
  ],
  [
    'renewed by another client',
    DOCUMENT,
    'ann sets ringing. ann fails over to eu. ann sets answered. bob fails over to us. bob renews',
    'sales answered, an hour',
  ],
  [
    'late repetition',
    DOCUMENT,
    'ann sets in for seconds, unanswered. seconds pass. ann mutes, resent to eu',
    'sales in, seconds',
  ],
  [
    'opposite orders',
    REGISTER,
    'ann sets a with an id. ann sets b with an id. bob sets b with an id. bob sets a with an id',
    'b, never',
  ],
  [
    'three orders',
    { ...REGISTER, nodes: THREE },
    'ann sets a with an id. ann sets b with an id. cy fails over to eu. cy sets b with an id. cy sets c with an id. ' +
      'bob sets c with an id. bob sets a with an id. us meets eu',
    'b, never',
  ],
  [
    'fragment',
    DOCUMENT,
    'ann sets ringing for an hour. ann increments. ann fails over to eu. ann deletes',
    '1, an hour',
  ],
  [
    'created anew',
    DOCUMENT,
    'ann sets ringing for an hour. ann fails over to eu. ann sets held',
    'on sales held, never',
  ],
  [
    'counted before and after',
    DOCUMENT,
    'ann increments. ann sets ringing for an hour. ann fails over to eu. ann deletes. ann increments',
    '1, never',
  ],
  [
    'counted after failing back',
    DOCUMENT,
    'ann sets ringing for an hour. ann fails over to eu. ann deletes. ann fails over to us. ann increments',
    '1, never',
  ],
  [
    'counted after a late duplicate',
    DOCUMENT,
    'ann sets ringing for an hour with an id. ann deletes. ann fails over to eu. ann sets ringing for an hour with an id. ann increments',
    '1, never',
  ],
  [
    'survivor beside a skipped duplicate',
    DOCUMENT,
    'bob sets ringing for an hour with an id. us meets eu. ann deletes. bob increments. ann fails over to eu. ann sets ringing for an hour with an id',
    '1, an hour',
  ],
  [
    'counted after a deleted duplicate',
    DOCUMENT,
    'ann increments. ann sets ringing for an hour with an id. ann fails over to eu. ann sets ringing for an hour with an id. ann deletes. ann increments',
    '1, never',
  ],
  [
    'counted beside a duplicate',
    DOCUMENT,
    'ann sets ringing for an hour with an id. ann deletes. ann increments. ann fails over to eu. ann sets ringing for an hour with an id',
    '1, never',
  ],
  [
    'created anew, and updated',
    { ...DOCUMENT, isLinked: true },
    'ann sets held. ann fails over to eu. ann deletes. ann increments. eu hears us. ann updates to answered',
    '1 answered, never',
  ],
  [
    'fragment beside another key',
    DOCUMENT,
    'ann sets ringing for an hour. ann increments. ann fails over to eu. ann deletes. ann fails over to us. ann writes another key',
    '1, an hour',
  ],
  [
    'fragment of a twin beside another key',
    DOCUMENT,
    'ann sets ringing for an hour with an id. bob sets ringing for an hour with an id. bob increments. ann deletes. ann fails over to eu. ann writes another key',
    '1, an hour',
  ],
  [
    'fragment after an older deletion',
    { ...DOCUMENT, nodes: THREE },
    'ann sets in. ann fails over to eu. ann deletes. us meets eu. ann fails over to us. ann sets ringing for an hour. ann increments. ann fails over to eu. ann deletes',
    '1, an hour',
  ],
  [
    'expired while a repair waits',
    { ...DOCUMENT, nodes: THREE },
    'ann sets in for an hour. ann deletes. ann sets held. ann fails over to eu. ann sets ringing for seconds. us meets eu. seconds pass',
    'nothing',
  ],
  [
    'renewed after failing back',
    DOCUMENT,
    'ann sets in. ann fails over to eu. ann sets in for seconds. ann fails over to us. ann renews. seconds pass',
    'sales in, an hour',
  ],
  [
    'later expiry',
    DOCUMENT,
    'ann sets in for seconds with an id. seconds pass. bob sets in for seconds with an id',
    'sales in, seconds',
  ],
  ['resent session', DOCUMENT, 'ann sets in for seconds, resent to eu. ann renews. seconds pass', 'sales in, an hour'],
  [
    'dropped field',
    DOCUMENT,
    'ann sets held with an id. bob sets held with an id. ann sets answered for an hour',
    'sales answered, an hour',
  ],
  [
    'updated twin',
    DOCUMENT,
    'ann sets ringing for an hour. us meets eu. ann updates to answered with an id. bob updates to answered with an id. ann deletes',
    'nothing',
  ],
  [
    'deleted twin',
    DOCUMENT,
    'ann sets ringing for an hour with an id. bob sets ringing for an hour with an id. ann deletes',
    'nothing',
  ],
  [
    'retried update that had found nothing',
    DOCUMENT,
    'ann sets ringing. ann fails over to eu. ann updates to answered with an id. ann sets in. ann fails over to us. ann updates to answered with an id',
    'sales answered, never',
  ],
  [
    'renewed beside a twin',
    { ...DOCUMENT, nodes: THREE },
    'ann sets ringing for an hour, resent to eu. ann fails over to ap. ann sets held for seconds. seconds pass. us meets ap. bob renews',
    'sales ringing, an hour',
  ],
  [
    'renewed beside a twin, at its own node',
    { ...DOCUMENT, nodes: THREE },
    'ann sets ringing for an hour, resent to eu. ann fails over to ap. ann sets ringing for an hour, resent to eu. ann sets held for seconds. bob renews. seconds pass',
    'sales ringing, an hour',
  ],
  [
    'renewed twin',
    DOCUMENT,
    'ann sets in with an id. bob sets in with an id. ann shortens. bob renews. seconds pass',
    'sales in, an hour',
  ],
  [
    'field of a renewed map',
    DOCUMENT,
    'ann sets held for an hour, resent to eu. bob fails over to us. bob mutes',
    'sales held, an hour',
  ],
  [
    'retried deletion after a twin',
    REGISTER,
    'ann deletes with an id. ann sets free with an id. ann fails over to eu. ann sets free with an id. ann deletes with an id',
    'free, never',
  ],
  [
    'retry of a missed removal',
    DOCUMENT,
    'ann mutes with an id. ann sets held with an id. ann fails over to eu. ann sets held with an id. ann mutes with an id',
    'sales held, never',
  ],
  [
    'displaced with a field',
    DOCUMENT,
    'ann sets held with an id. ann fails over to eu. ann sets ringing for an hour with an id. bob sets held with an id',
    'on sales held, never',
  ],
  [
    'retry of a missed update',
    DOCUMENT,
    'ann updates to answered with an id. ann sets ringing for an hour with an id. ann fails over to eu. ann sets held for an hour with an id. ann updates to answered with an id',
    'on sales answered, an hour',
  ],
];

it.each(STORIES)('%s', (_, setting, story, expected) => {
  const steps = story.split('. ');
  const outcome = play(setting, steps);
  for (const { fields, ttl } of outcome.shown)
    expect(ttl === undefined ? 'nothing' : `${Object.values(fields).join(' ')}, ${ttl}`).toBe(expected);
  expect(verdictOf(new History(setting, steps), outcome).fault).toBeUndefined();
});

it('lapsed lease', () => {
  const steps = ['ann sets in for seconds, resent to eu', 'ann renews', 'seconds pass', 'seconds pass'];
  for (const { fields } of play({ ...REGISTER, type: 'member' }, steps).shown) expect(fields).toEqual({ state: 'in' });
});
