/** Reads the query of requests for administration and monitoring, and refuses parameters that would have no effect. */
import type { Context, MiddlewareHandler } from 'hono';
import type { MerganserError } from '../../../base/error.js';
import { checkKnown } from '../../../base/known-options.js';
import { type Parameters, parametersIn, takeSwitch } from '../../http/address.js';
import { problem } from '../../http/problem.js';

/**
 * Middleware that answers 400 to unknown query parameters. Ignoring a typo is dangerous: a misspelt `?dryrun` would
 * really import the keys, and `?prefx=cart` would export all keys.
 */
export function refuseOtherParameters(known: Readonly<Record<string, true>>): MiddlewareHandler {
  return async (c, next) => {
    try {
      checkKnown(Object.fromEntries(parametersOf(c)), known, 'parameter');
    } catch (error) {
      return problem('BAD_ARGUMENT', 400, (error as MerganserError).message);
    }
    await next();
    return undefined;
  };
}

/** Errors: BAD_ARGUMENT. */
function parametersOf(c: Context): Parameters {
  return parametersIn(new URL(c.req.url).search);
}

/** Whether the Boolean query parameter `name` is switched on. Errors: BAD_ARGUMENT. */
export function hasOption(c: Context, name: string): boolean {
  return takeSwitch(parametersOf(c), name);
}
