import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { SCHEMA, TYPE_NAMES } from '../../../../src/crdt/schema.js';
import { concernsElement } from '../../../../src/node/frontends/rest/operand-kinds.js';
import { RESOURCES, type Verbs } from '../../../../src/node/frontends/rest/resources.js';
import type { Method } from '../../../../src/protocol/methods.js';
import { promisify } from 'node:util';
import { commandOf } from '../../../../scripts/previous.js';
import { blocksOf, root } from '../../../example-code.js';
import { aCluster, urlOf } from '../../nodes.js';

it('the first steps, the command line and the page on HTTP print what they say, in reading order', async () => {
  const nodes = await aCluster('us', 'eu', 'ap');
  const urls = nodes.map(urlOf);
  // Other pages write these.
  nodes[0]?.store.counter('calls').increment(4);
  nodes[0]?.store.counter('visits').increment(2);
  const setUp = `npx() { shift; "${process.execPath}" "${commandOf(root)}" "$@" --at ${urls[0]}; }\n`;
  async function run(code: string): Promise<string> {
    const here = code
      .replaceAll(/http:\/\/127.0.0.1:740(\d)/g, (_, region: string) => urls[Number(region)] as string)
      .replaceAll('curl ', 'curl --silent --noproxy "*" ');
    return (await promisify(execFile)('sh', ['-c', setUp + here])).stdout;
  }
  expect(await run(blocksOf('docs/start/first-steps.md', 'sh').find((code) => code.startsWith('curl')) as string)).toBe(
    '5\n',
  );
  for (const page of ['docs/start/command-line.md', 'docs/build/http.md']) {
    const outputs: string[] = [];
    for (const code of blocksOf(page, 'sh')) outputs.push(await run(code));
    expect(outputs).toEqual(blocksOf(page, 'text'));
  }
});

/** The table of all addresses: a row for the keys of each type, and one for its elements. */
function documentation(): string {
  const code = (names: readonly (string | undefined)[]): string =>
    names.flatMap((name) => (name === undefined ? [] : [`\`${name}\``])).join(', ');
  const rows = TYPE_NAMES.flatMap((type) => {
    const { path, key, element } = RESOURCES[type];
    const { reads } = SCHEMA[type];
    // Shares need a session. Only leased members have routes, in rest/leases.ts.
    const writes = 'writesShares' in SCHEMA[type] ? {} : SCHEMA[type].writes;
    const leased: Verbs = type === 'presence' ? { PUT: 'join', DELETE: 'leave' } : {};
    const row = (place: string, verbs: Verbs, isElement: boolean): string => {
      const others = (methods: object): string[] =>
        Object.entries(methods as Readonly<Record<string, Method>>)
          .filter(([name]) => !Object.values(verbs).includes(name))
          .filter(([, method]) => concernsElement(method) === isElement)
          .map(([name]) => name);
      const { GET, PUT, DELETE } = verbs;
      const cells = [
        `[\`${place}\`](../reference/types/${type}.md)`,
        ...[[GET], [PUT], [DELETE], others(reads), others(writes)].map(code),
      ];
      return `| ${cells.join(' | ')} |`;
    };
    return [
      row(`/v1/${path}/KEY`, key, false),
      ...(element === undefined ? [] : [row(`/v1/${path}/KEY/ELEMENT`, { ...element, ...leased }, true)]),
    ];
  });
  return ['| address | GET | PUT | DELETE | other reads | other writes |', '|---|---|---|---|---|---|', ...rows].join(
    '\n',
  );
}

it('docs/build/http.md lists all addresses and methods; `vitest -u` writes the list', async () => {
  const page = fileURLToPath(new URL('../../../../docs/build/http.md', import.meta.url));
  const text = await readFile(page, 'utf8');
  const [before = '', after = ''] = text.split(/\| address \| GET \|.*?(?=\n(?!\|))/s);
  await expect(before + documentation() + after).toMatchFileSnapshot(page);
});
