/**
 * `it` for a test whose subject is a size that cannot be injected. It runs with `THOROUGH=1` or `FULL=1`.
 * Its file and its `describe` need another test, because Vitest refuses empty ones.
 */
import { it } from 'vitest';
import { extent } from '../property-tests/runs.js';

const omit = (): void => undefined;

export const itAtSize = extent(Object.assign(omit, { each: () => omit }) as unknown as typeof it, it, it);
