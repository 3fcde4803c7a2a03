/** Writes of many types over HTTP, each with a read that counts its executions. */

export interface CountedWrite {
  /** The part of the address before the key. */
  readonly resource: string;
  /** The method, the part of the address after the key, and the body. */
  readonly write: readonly [method: string, suffix: string, body?: string];
  /** The part of the address after the key. */
  readonly read: string;
}

export const COUNTED_WRITES: readonly CountedWrite[] = [
  { resource: 'counters', write: ['POST', '', '{"increment":1}'], read: '' },
  { resource: 'registers', write: ['PUT', '', '1'], read: '' },
  { resource: 'sets', write: ['PUT', '/x'], read: '?size' },
  { resource: 'logs', write: ['POST', '', '{"append":1}'], read: '?size' },
  { resource: 'flags', write: ['PUT', ''], read: '' },
  { resource: 'maps', write: ['POST', '/x', '{"increment":1}'], read: '/x' },
  { resource: 'sorted', write: ['POST', '/x', '{"increment":1}'], read: '/x' },
  { resource: 'unique', write: ['PUT', '/x'], read: '' },
  { resource: 'quantiles', write: ['POST', '', '{"add":1}'], read: '' },
  { resource: 'top', write: ['POST', '/x', '{"add":1}'], read: '?total' },
  { resource: 'peaks', write: ['POST', '', '{"report":1}'], read: '' },
  { resource: 'lists', write: ['POST', '', '{"append":1}'], read: '?size' },
  { resource: 'streams', write: ['POST', '', '{"append":1}'], read: '?size' },
  { resource: 'collections/calls', write: ['PUT', '', '{"count":1}'], read: '' },
];

/** The number of executions that the answer to a read shows. */
export function countIn(text: string): number {
  const value = JSON.parse(text || 'null') as { readonly count?: number } | null;
  return Number(value?.count ?? value);
}
