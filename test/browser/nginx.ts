/** An nginx with the recipe of the manual. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';
import { freePort } from '../processes/free-port.js';
import { blocksOf, root } from '../example-code.js';

/**
 * Returns the port of the site.
 * @param pages the directives for all addresses outside the recipe
 */
export async function nginxBefore(nodeUrl: string, pages: string): Promise<number> {
  const [recipe = ''] = blocksOf('docs/build/live.md', 'nginx');
  const port = await freePort(new Set());
  const folder = mkdtempSync(join(root, '.cache', 'nginx-'));
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((name) => `${name}_temp_path .;`)
    .join(' ');
  const site = `${recipe.replace('7400', new URL(nodeUrl).port)} location / { ${pages} }`;
  const settings = `daemon off; master_process off; pid pid; events {} http { access_log off; ${temporary} server { listen 127.0.0.1:${port}; ${site} } }`;
  writeFileSync(join(folder, 'nginx.conf'), settings);
  const nginx = spawn('/usr/sbin/nginx', ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' });
  onTestFinished(() => {
    nginx.kill();
    rmSync(folder, { recursive: true });
  });
  await vi.waitFor(() => fetch(`http://127.0.0.1:${port}/`));
  return port;
}
