/** A node ends a client that sends it an unknown operation, so the SDK must hold new ones back by FEATURE_LEVEL. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { buildOf, PREVIOUS } from '../../scripts/previous.js';
import { Op } from '../../src/protocol/methods.js';

it('the previous release knows each operation, so that the SDK need refuse none', async () => {
  const previous = await import(pathToFileURL(join(buildOf(PREVIOUS), 'dist/protocol/methods.js')).href);
  const known = new Set(Object.values(previous.Op).flatMap((codes) => Object.values(codes)));
  const unknown = Object.entries(Op).flatMap(([type, codes]) =>
    Object.entries(codes).flatMap(([name, code]) => (known.has(code) ? [] : `${type}.${name}`)),
  );
  expect(unknown).toEqual([]);
});
