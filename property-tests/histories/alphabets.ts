/** All steps together would give too many histories, so each alphabet combines a few that can disturb each other. */
import type { Alphabet } from './enumeration.js';

const TWO = ['us', 'eu'];
const THREE = ['us', 'eu', 'ap'];
const FAILOVERS = ['ann fails over to eu', 'ann fails over to us'];

export const ALPHABETS: Readonly<Record<string, Alphabet>> = {
  retries: {
    type: 'register',
    nodes: TWO,
    steps: [
      'ann sets the time with an id',
      'ann sets free with an id',
      'ann sets free',
      'ann deletes with an id',
      ...FAILOVERS,
      'ann closes',
    ],
  },
  calls: {
    type: 'row',
    nodes: TWO,
    steps: [
      'ann sets ringing for an hour with an id',
      'ann sets held for an hour with an id',
      'ann updates to answered with an id',
      'ann deletes with an id',
      'ann increments',
      ...FAILOVERS,
    ],
  },
  redeliveries: {
    type: 'row',
    nodes: TWO,
    dropsTombstones: true,
    steps: [
      'ann sets ringing for an hour with an id',
      'bob sets ringing for an hour with an id',
      'ann sets held with an id',
      'bob sets held with an id',
      'ann deletes',
      'bob increments',
      'ann fails over to eu',
      'us meets eu',
    ],
  },
  'slow links': {
    type: 'document',
    nodes: TWO,
    isLinked: true,
    start: ['ann sets ringing', 'us meets eu'],
    steps: [
      'ann sets held with an id',
      'bob sets held with an id',
      'ann sets ringing, resent to eu',
      'ann sets ringing',
      'bob deletes',
      'ann fails over to us',
    ],
  },
  batches: {
    type: 'row',
    nodes: TWO,
    isLinked: true,
    start: ['bob sets held', 'us meets eu'],
    steps: [
      'ann sets held, unanswered',
      'ann updates to answered, unanswered',
      'ann sets ringing with an id, unanswered',
      'ann sets held, resent to eu',
      'ann mutes, resent to us',
      'bob deletes',
    ],
  },
  'one way': {
    type: 'register',
    nodes: TWO,
    isLinked: true,
    steps: [
      'ann sets ringing with an id',
      'bob sets ringing with an id',
      'ann sets answered with an id',
      'ann sets held, resent to eu',
      'ann deletes',
      'ann fails over to eu',
      'us hears eu',
      'eu hears us',
    ],
  },
  sessions: {
    type: 'document',
    nodes: TWO,
    steps: [
      'ann sets in for seconds',
      'ann sets in for seconds, resent to eu',
      'ann renews',
      'ann persists',
      'seconds pass',
      ...FAILOVERS,
    ],
  },
  tokens: {
    type: 'register',
    nodes: TWO,
    steps: [
      'ann sets the time for seconds with an id',
      'ann sets in, resent to eu',
      'ann shortens',
      'ann renews',
      'seconds pass',
      ...FAILOVERS,
    ],
  },
  'separate expiries': {
    type: 'row',
    nodes: TWO,
    steps: [
      'ann sets held with an id',
      'bob sets held with an id',
      'ann shortens',
      'bob renews with an id',
      'ann updates to answered for seconds',
      'bob deletes',
      'seconds pass',
    ],
  },
  'three orders': {
    type: 'register',
    nodes: THREE,
    steps: [
      'ann sets ringing with an id',
      'bob sets ringing with an id',
      'ann sets answered with an id',
      'bob sets answered with an id',
      'ann fails over to eu',
      'us meets eu',
      'eu meets ap',
    ],
  },
  'three nodes': {
    type: 'document',
    nodes: THREE,
    steps: [
      'ann sets held for seconds with an id',
      'ann sets ringing for an hour, resent to eu',
      'ann fails over to ap',
      'bob renews',
      'bob deletes',
      'seconds pass',
      'us meets ap',
    ],
  },
};
