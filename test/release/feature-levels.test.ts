/** A node ends a client that sends it an unknown operation, so the SDK must know which ones are new. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { buildOf, PREVIOUS } from '../../scripts/previous.js';
import { featureLevelOf, Op } from '../../src/protocol/methods.js';

it('exactly the operations that the previous release lacks need a feature level', async () => {
  const previous = await import(pathToFileURL(join(buildOf(PREVIOUS), 'dist/protocol/methods.js')).href);
  const known = new Set(Object.values(previous.Op).flatMap((codes) => Object.values(codes)));
  const wrong = Object.entries(Op).flatMap(([type, codes]) =>
    Object.entries(codes).flatMap(([name, code]) =>
      known.has(code) === featureLevelOf(code) > 0 ? `${type}.${name}` : [],
    ),
  );
  expect(wrong).toEqual([]);
});
