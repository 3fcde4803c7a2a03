import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { createNode, type MerganserNode } from '../src/node/index.js';
import { twoRegions } from './node/frontends/redis/regions.js';
import { blocksOf, root, run, runInBackground } from './example-code.js';

function block(page: string, language: string, containing: string): string {
  const found = blocksOf(`docs/build/${page}.md`, language).find((code) => code.includes(containing));
  if (found === undefined) throw new Error(`${page}.md has no ${language} block with ${containing}`);
  return found;
}

describe('the first example of each interface, and the table of types', () => {
  it('shows an embedded pair of regions and its correct output', () => {
    expect(run(block('embedded', 'js', 'link.cut'))).toBe(block('embedded', 'text', 'healed'));
  });

  it('shows two regions and a client that work as printed', async () => {
    const us = await createNode({ region: 'us', listen: '127.0.0.1:0' });
    const eu = await createNode({ region: 'eu', listen: '127.0.0.1:0', join: [urlOf(us)] });
    const here = (code: string): string =>
      code.replaceAll('ws://127.0.0.1:7400', urlOf(us)).replaceAll('ws://127.0.0.1:7401', urlOf(eu));
    try {
      expect(await runInBackground(here(block('client', 'js', 'durable: 1')))).toBe(
        block('client', 'text', 'calls: 3'),
      );
      expect(await runInBackground(here(block('live', 'js', 'calls/last')))).toMatch(/calls: 4\n$/);
      expect(us.store.log('calls/last').last(1)[0]?.value).toEqual({ from: '+3612345678' });
    } finally {
      await Promise.all([us, eu].map((node) => node.close()));
    }
  });

  it('shows how Redis clients count in two regions while their link is cut', async () => {
    const { us, eu, link, synchronised } = await twoRegions();
    const ports: Readonly<Record<string, string>> = { 7400: new URL(urlOf(us)).port, 7401: new URL(urlOf(eu)).port };
    const check = async (containing: string): Promise<void> => {
      const lines = [...block('redis', 'sh', containing).matchAll(/^redis-cli -p (\d+) (.*) # (\d+) in (us|eu)$/gm)];
      expect(lines).toHaveLength(2);
      for (const [line, port = '', command = '', result] of lines) {
        const { stdout } = await promisify(execFile)('redis-cli', ['-p', ports[port] as string, ...command.split(' ')]);
        expect([line, stdout]).toEqual([line, `${result}\n`]);
      }
    };
    link.cut();
    await check('7400 incr visits');
    link.heal();
    await synchronised();
    await check('7400 get visits');
  });

  it('links the table of tasks to the pages of the types', () => {
    const [, table = ''] = readFileSync(join(root, 'docs/start/types.md'), 'utf8').split('## Which type do I need?');
    const pages = [...table.matchAll(/\| \[(\w+)\]\((\.\.\/reference\/types\/\w+\.md)\) \|/g)];
    expect(pages.length).toBeGreaterThan(10);
    expect(
      pages.filter(
        ([, name, page = '']) =>
          page !== `../reference/types/${name}.md` || !existsSync(join(root, 'docs/start', page)),
      ),
    ).toEqual([]);
  });
});

function urlOf(node: MerganserNode): string {
  return String(node.url).replace('http', 'ws');
}
