/** Short stories whose results falsification.test.ts makes wrong: the situations in which data is usually lost. */
import type { Story } from '../../scripts/compare/stories.js';

/** Two seconds apart. */
function aStory(...lines: string[]): Story {
  return { steps: lines.map((line, i) => `${2 * i}: ${line}`), end: 2 * lines.length };
}

export const STORIES: readonly Story[] = [
  aStory("await ann.register('a.register').set(1, { ttl: '601s' })", "await bob.register('a.register').increment(2)"),
  aStory(
    "await cut('us')",
    "await ann.counter('a.counter').increment(5, { ttl: '45s' })",
    "await bob.counter('a.counter').increment(2)",
  ),
  aStory(
    "await ann.counter('a.counter').increment(5, { id: 'i' })",
    "await bob.counter('a.counter').increment(5, { id: 'i' })",
  ),
  aStory(
    "await cut('us')",
    `await ann.collection('a.calls').set('1', { state: 'new' })`,
    "await bob.map('a.calls:1').increment('n', 2)",
  ),
  aStory(
    `await ann.collection('a.calls').set('1', { state: 'new' })`,
    `await bob.collection('a.calls').update('1', { agent: 'x' })`,
    "await ann.collection('a.calls').delete('1')",
  ),
  aStory("await ann.set('a.set').add('x', { ttl: '601s' })", "await failOver(ann, 'eu')", "await ann.delete('a.set')"),
  aStory("await redis('us', 'SET a.register on EX 601')", "await http('eu', 'DELETE /v1/keys/a.register')"),
  aStory("await ann.map('a.map').set('x', 1)", "await bob.expire('a.map', '45s')"),
  aStory('await loseAnswers(ann)', "ann.list('a.list').append(7)", "await failOver(ann, 'eu')"),
  {
    ...aStory("await ann.bounded('a.bounded', LIMITS).decrement(30, { ttl: '601s' })", 'await reboot()'),
    hasDisks: true,
  },
  aStory(
    "await ann.transaction((tx) => { tx.flag('a.flag').enable(); }, { if: seen(ann, 'a.flag') })",
    "await bob.transaction((tx) => { tx.flag('a.flag').enable(); }, { if: seen(bob, 'a.flag') })",
  ),
  aStory(
    "await ann.collection('a.users', UNIQUE).set('ann', { email: 'x' })",
    "await bob.collection('a.users', UNIQUE).set('bob', { email: 'x' })",
  ),
  aStory(
    "await ann.collection('a.jobs').set('1', { state: 'new' })",
    "await ann.collection('a.jobs').take({ state: 'new' })",
    "await bob.collection('a.jobs').take({ state: 'new' })",
  ),
  aStory(
    "await ann.counter('a.counter').increment(5)",
    "await ann.counter('a.counter').take()",
    "await bob.counter('a.counter').take()",
  ),
];
