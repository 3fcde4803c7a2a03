import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { consoleApp } from '../../../../src/node/frontends/admin/console.js';

let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'merganser-console-'));
  mkdirSync(join(directory, 'assets'));
  writeFileSync(join(directory, 'index.html'), '<!doctype html>');
  writeFileSync(join(directory, 'assets', 'index-abc.js'), 'export {};');
  mkdirSync(join(directory, 'docs/reference/types'), { recursive: true });
  for (const page of ['errors', 'types/set']) writeFileSync(join(directory, `docs/reference/${page}.html`), page);
  writeFileSync(join(directory, 'docs', 'index.html'), 'documentation');
  writeFileSync(join(directory, 'notes.txt'), 'not for everybody');
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

async function get(path: string): Promise<Response> {
  return consoleApp(directory).request(path);
}

describe('the files of the console', () => {
  it('are read again after a failure', async () => {
    const broken = join(directory, 'folder.js');
    mkdirSync(broken);
    const app = consoleApp(directory).onError((_, c) => c.text('', 500));
    expect((await app.request('/')).status).toBe(500);
    rmSync(broken, { recursive: true });
    expect((await app.request('/')).status).toBe(200);
  });

  it('are served with their types: the page with revalidation, files with a hash in their name forever', async () => {
    const page = await get('/');
    expect(await page.text()).toBe('<!doctype html>');
    expect(page.headers.get('content-type')).toBe('text/html; charset=utf-8');
    expect(page.headers.get('cache-control')).toBe('no-cache');
    expect(page.headers.get('content-security-policy')).toContain("script-src 'self'");
    const script = await get('/assets/index-abc.js');
    expect(script.headers.get('content-type')).toBe('text/javascript; charset=utf-8');
    expect(script.headers.get('cache-control')).toContain('immutable');
  });

  it('contain the documentation', async () => {
    expect(await (await get('/docs/')).text()).toBe('documentation');
    expect((await get('/docs')).headers.get('location')).toBe('docs/');
    expect((await get('/docs/errors.html')).headers.get('location')).toBe('reference/errors.html');
    expect((await get('/docs/types/set.html')).headers.get('location')).toBe('../reference/types/set.html');
  });

  it('exclude all other files, also outside of the folder', async () => {
    for (const path of ['/notes.txt', '/assets/', '/../package.json', '/%2e%2e/package.json', '/assets/none.js']) {
      expect((await get(path)).status).toBe(404);
    }
  });

  it('can be missing if the console was not built', async () => {
    const response = await consoleApp(join(directory, 'nowhere')).request('/');
    expect(response.status).toBe(404);
  });
});
