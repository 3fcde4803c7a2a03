/** Starts processes and a browser for tests of the web pages, and ends them with the test file. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type BrowserContext, chromium } from 'playwright-core';

/** The command line of the build. */
export const COMMAND: string = new URL('../../dist/cli/merganser.js', import.meta.url).pathname;

/** The same as for `expect.poll` in vitest.config.ts. */
const TIMEOUT_MS = 100_000;

/** For the clients that prepare data, so that a busy machine fails no test. */
export const PATIENT = { connectTimeout: TIMEOUT_MS, timeout: TIMEOUT_MS };

export interface Running {
  readonly child: ChildProcess;
  /** The printed addresses. */
  readonly urls: readonly string[];
  stop(): Promise<void>;
}

/** Starts the command and waits until it has printed the addresses of all pages. */
export async function running(argv: readonly string[], pages: number): Promise<Running> {
  const env = { ...process.env, MERGANSER_DATA: 'none' };
  const child = spawn(process.execPath, [COMMAND, ...argv], { stdio: ['ignore', 'pipe', 'pipe'], env });
  const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  const urls = await new Promise<string[]>((resolve, reject) => {
    let said = '';
    const hear = (text: string): void => {
      said += text;
      const found = [...new Set(said.match(/http:\/\/127\.0\.0\.1:\d+\b(?=\s)/g))];
      if (found.length >= pages) resolve(found);
    };
    child.stdout.setEncoding('utf8').on('data', hear);
    child.stderr.setEncoding('utf8').on('data', hear);
    child.once('exit', () => reject(new Error(`it ended; it said: ${said}`)));
  });
  return {
    child,
    urls,
    async stop() {
      child.kill('SIGTERM');
      await exited;
    },
  };
}

/** Starts a browser with its own profile. */
export async function browser(
  flags: readonly string[] = [],
): Promise<{ context: BrowserContext; stop(): Promise<void> }> {
  const profile = mkdtempSync(join(tmpdir(), 'merganser-browser-'));
  const context = await chromium.launchPersistentContext(profile, {
    executablePath: '/usr/bin/chromium',
    args: [
      '--no-sandbox',
      '--disable-gpu',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      ...flags,
    ],
  });
  // A busy machine may take long to draw a page.
  context.setDefaultTimeout(TIMEOUT_MS);
  return {
    context,
    async stop() {
      await context.close();
      rmSync(profile, { recursive: true, force: true });
    },
  };
}
