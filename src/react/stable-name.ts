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
 * @param current reads the value of the subscription, which is undefined until the first result. Each subscription has
 *   its own function, so a different function means that the query has changed
 */
export function useStableName(name: string, current: () => Current<unknown>): void {
  // The subscription of the previous render, and the number of consecutive results that each led to a new query.
  const last = useRef({ read: current, changes: 0 });
  useEffect(() => {
    const { read: readPrevious, changes } = last.current;
    const isChanged = current !== readPrevious;
    // The loop continues only if the new query still waits for its result, which will cause another render. Otherwise
    // the count restarts: the query is unchanged, or another component has its result already.
    const awaitsNewResult = isChanged && current().value === undefined;
    let loopCount = 0;
    if (awaitsNewResult) {
      const hadPreviousResult = readPrevious().value !== undefined;
      loopCount = hadPreviousResult ? changes + 1 : changes;
    }
    if (loopCount > MAX_CHANGES) {
      const message = `the query changes with each rendering, now to ${name.slice(0, 200)}; compute times such as Date.now() once, for example in useState, and declare the policy of a collection outside components`;
      throw new MerganserError('BAD_ARGUMENT', message);
    }
    last.current = { read: current, changes: loopCount };
  });
}
