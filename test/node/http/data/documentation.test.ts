import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { SCHEMA, TYPE_NAMES } from '../../../../src/crdt/schema.js';
import { concernsElement } from '../../../../src/node/frontends/rest/operand-kinds.js';
import { RESOURCES, type Verbs } from '../../../../src/node/frontends/rest/resources.js';
import type { Method } from '../../../../src/protocol/methods.js';
import { blocksOf } from '../../../example-code.js';
import { aCluster, urlOf } from '../../nodes.js';

it('docs/build/http.md shows commands that print what it says', async () => {
  const urls = (await aCluster('us', 'eu', 'ap')).map(urlOf);
  const examples = blocksOf('docs/build/http.md', 'sh').map((code) =>
    code.replaceAll(/http:\/\/127.0.0.1:740(\d)/g, (_, region: string) => urls[Number(region)] as string),
  );
  const outputs: string[] = [];
  for (const code of examples) {
    const { stdout } = await promisify(execFile)('sh', [
      '-c',
      code.replaceAll('curl ', 'curl --silent --noproxy "*" '),
    ]);
    outputs.push(stdout);
  }
  expect(outputs).toEqual(blocksOf('docs/build/http.md', 'text'));
});

/** The table of all addresses: a row for the keys of each type, and one for its elements. */
function documentation(): string {
  const code = (names: readonly (string | undefined)[]): string =>
    names.flatMap((name) => (name === undefined ? [] : [`\`${name}\``])).join(', ');
  const rows = TYPE_NAMES.flatMap((type) => {
    const { path, key, element } = RESOURCES[type];
    const { reads, writes } = SCHEMA[type];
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
      ...(element === undefined ? [] : [row(`/v1/${path}/KEY/ELEMENT`, element, true)]),
    ];
  });
  return ['| address | GET | PUT | DELETE | other reads | other writes |', '|---|---|---|---|---|---|', ...rows].join(
    '\n',
  );
}

it('docs/start/types.md lists all addresses and methods; `vitest -u` writes the list', async () => {
  const page = fileURLToPath(new URL('../../../../docs/start/types.md', import.meta.url));
  const text = await readFile(page, 'utf8');
  const [before = '', after = ''] = text.split(/\| address \| GET \|.*?(?=\n(?!\|))/s);
  await expect(before + documentation() + after).toMatchFileSnapshot(page);
});
