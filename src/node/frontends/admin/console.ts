/**
 * Serves the static files of the web console and the documentation. The first request loads all files into memory.
 * Requests are answered only from this cache, so they cannot reach any other file.
 *
 * Browsers cache files with a content hash in their name indefinitely; the page itself is requested every time.
 */
import { readdir, readFile } from 'node:fs/promises';
import { extname, join, posix } from 'node:path';
import { Hono } from 'hono';
import { PACKAGE_FOLDER } from '../../runtime/package-folder.js';

const DIRECTORY = join(PACKAGE_FOLDER, 'dist/console');
const INDEX_PAGE = 'index.html';

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
  '.json': 'application/json',
  '.yml': 'application/yaml',
};

/**
 * The content security policy of the page. It permits code and style from the same node only. Connections may go
 * anywhere: a board continues at other members, whose addresses change while it is open, and must not be in a page that
 * needs no token.
 */
const SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self' data:",
  "connect-src 'self' http: https: ws: wss:",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ');

interface ConsoleFile {
  readonly body: Uint8Array<ArrayBuffer>;
  readonly headers: Readonly<Record<string, string>>;
}

export function consoleApp(directory: string = DIRECTORY): Hono {
  const app = new Hono();
  let files: Promise<ReadonlyMap<string, ConsoleFile>> | undefined;
  app.get('/docs', (c) => c.redirect('docs/'));
  app.get('*', async (c, next) => {
    files ??= readFiles(directory).catch((error: unknown) => {
      // Do not cache the failure, because it may be transient, such as a lack of file descriptors.
      files = undefined;
      throw error;
    });
    const path = c.req.path.slice(1);
    const file = (await files).get(path === '' || path.endsWith('/') ? path + INDEX_PAGE : path);
    if (file !== undefined) return c.body(file.body, 200, { ...file.headers });
    // Bookmarks and alert rules may name a page without its part of the manual, as in docs/runbook.html.
    const moved = [...(await files).keys()].find((other) => other.replace(/^docs\/\w+\//, 'docs/') === path);
    if (moved !== undefined) return c.redirect(posix.relative(posix.dirname(path), moved));
    await next();
    return undefined;
  });
  return app;
}

/** Loads all files with a known content type, by URL path. Returns an empty map if the console has not been built. */
async function readFiles(directory: string): Promise<ReadonlyMap<string, ConsoleFile>> {
  const files = new Map<string, ConsoleFile>();
  let names: string[];
  try {
    names = await readdir(directory, { recursive: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return files;
    throw error;
  }
  for (const name of names) {
    const type = CONTENT_TYPES[extname(name)];
    if (type !== undefined) files.set(name.replaceAll('\\', '/'), await readConsoleFile(directory, name, type));
  }
  return files;
}

async function readConsoleFile(directory: string, name: string, type: string): Promise<ConsoleFile> {
  const isHashed = name.startsWith('assets');
  return {
    body: new Uint8Array(await readFile(`${directory}/${name}`)),
    headers: {
      'content-type': type,
      'cache-control': isHashed ? 'public, max-age=31536000, immutable' : 'no-cache',
      'x-content-type-options': 'nosniff',
      ...(extname(name) === '.html' && { 'content-security-policy': SECURITY_POLICY }),
    },
  };
}
