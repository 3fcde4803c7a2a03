/** A board that one member has served may continue at another. */
import { expect, it } from 'vitest';
import { aNode, urlOf } from '../nodes.js';

it('a node admits the pages of an advertised address, unless other sites share its origin', async () => {
  const url = urlOf(await aNode({ advertise: ['wss://a.example:7400', 'wss://shared.example/db/peer'] }));
  const { members } = await (await fetch(`${url}/console/cluster`)).json();
  expect(members).toEqual(['https://a.example:7400', 'https://shared.example/db']);
  const origins = ['https://a.example:7400', 'https://a.example', 'http://a.example:7400', 'https://shared.example'];
  const answers = await Promise.all(
    origins.map((origin) => fetch(`${url}/v1/totals?prefix=a/`, { headers: { origin } })),
  );
  expect(answers.map(({ status }) => status)).toEqual([200, 403, 403, 403]);
});
