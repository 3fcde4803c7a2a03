/**
 * Throws if the query of a component changes with every render, for example because it contains `Date.now()`. Each
 * result renders the component again, which would request the next query, for ever and as fast as the node answers.
 *
 * A query that changes before its result has arrived does not count: a user may be typing or dragging.
 */
import { useEffect, useRef } from 'react';
import { MerganserError } from '../client/index.js';
import type { Current } from './live-value.js';

const MAX_CHANGES = 50;

/**
 * Must be called in each render. Errors: BAD_ARGUMENT after 50 results in a row, if each led to another subscription.
 * @param name describes the subscription in the error
 * @param current reads its value, which is undefined at first. Each subscription has another function
 */
export function useStableName(name: string, current: () => Current<unknown>): void {
  const last = useRef({ current, changes: 0 });
  useEffect(() => {
    const { current: lastCurrent, changes } = last.current;
    const isChanged = current !== lastCurrent;
    // A change counts only if the previous query had its result. An unchanged query resets the count. So does a query
    // for which another component already has the result, because it causes no further rendering.
    const count = isChanged && current().value === undefined ? changes + Number(lastCurrent().value !== undefined) : 0;
    if (count > MAX_CHANGES) {
      const message = `the query changes with each rendering, now to ${name.slice(0, 200)}; compute times such as Date.now() once, for example in useState, and declare the policy of a collection outside components`;
      throw new MerganserError('BAD_ARGUMENT', message);
    }
    last.current = { current, changes: count };
  });
}
