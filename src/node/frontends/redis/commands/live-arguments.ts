/** Reads the arguments that several `MG.` commands share. */
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

/** Reads [OPTION n] … from the argument `first` on. RAISE has no number, and reads as 1. Errors: ERR. */
export function optionsIn(request: Request, first: number, names: readonly string[]): Record<string, number> {
  const options: Record<string, number> = {};
  for (let i = first; i < request.count; i++) {
    const name = request.word(i);
    if (!names.includes(name) || (name !== 'raise' && i + 1 >= request.count)) throw syntaxError();
    options[name] = name === 'raise' ? 1 : request.integer(++i);
  }
  return options;
}

/** Reads KEY [n] [OPTION n] …. The amount `n` is 1 if absent, and has decimal places only with SCALE. Errors: ERR. */
export function amountIn(
  request: Request,
  optionNames: readonly string[],
): { amount: number; options: Record<string, number> } {
  const hasAmount = request.count > 2 && !optionNames.includes(request.word(2));
  const options = optionsIn(request, hasAmount ? 3 : 2, optionNames);
  if (!hasAmount) return { amount: 1, options };
  if ('scale' in options) return { amount: request.float(2), options };
  if (optionNames.includes('scale') && request.text(2).includes('.'))
    throw new RedisError('ERR value is not an integer or out of range; name its decimal places, as in SCALE 2');
  return { amount: request.integer(2), options };
}
