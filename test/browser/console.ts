/** One browser for all tests of a file, and the steps of a person at the console. */
import type { Page } from 'playwright-core';
import { afterAll, beforeAll } from 'vitest';
import { createNode, type MerganserNode, type NodeOptions } from 'merganser';
import { atTheEnd } from '../node/nodes.js';
import { browser, running } from './running.js';

/** A node of the build, which serves the console. */
export async function aBuiltNode(options: NodeOptions = {}): Promise<MerganserNode> {
  const node = await createNode({ region: 'us', listen: '127.0.0.1:0', stopMs: 0, returnMs: 0, ...options });
  atTheEnd(() => node.close());
  return node;
}

/** A node that a test can kill. */
export async function aProcess(...flags) {
  const { child, urls } = await running(['start', '--listen', '127.0.0.1:0', ...flags], 1);
  atTheEnd(() => void child.kill('SIGKILL'));
  return { child, url: urls[0] };
}

/** Returns a function that opens a tab, which closes with its test. */
export function sharedBrowser(flags: readonly string[] = []): (url: string) => Promise<Tab> {
  let chromium: Awaited<ReturnType<typeof browser>>;
  beforeAll(async () => void (chromium = await browser(flags)));
  afterAll(() => chromium?.stop());
  return async (url) => {
    const page = await chromium.context.newPage();
    atTheEnd(() => page.close());
    await page.goto(url);
    return new Tab(page);
  };
}

export class Tab {
  readonly page: Page;

  constructor(page: Page) {
    this.page = page;
  }

  click(name: string): Promise<void> {
    return this.page.getByRole('button', { name, exact: true }).last().click();
  }

  fill(label: string, text: string): Promise<void> {
    return this.page.getByLabel(label, { exact: true }).last().fill(text);
  }

  sees(text: string | RegExp): Promise<void> {
    return this.page.getByText(text).first().waitFor();
  }

  async signIn(token: string): Promise<void> {
    await this.fill('access token', token);
    await this.page.keyboard.press('Enter');
  }

  /** Opens the dialog of the row with this text. */
  async edit(row: string): Promise<void> {
    await this.page.getByRole('row', { name: row }).getByText('Edit').click();
  }

  /** Submits the dialog, and waits until it has closed. */
  async save(button = 'Save'): Promise<void> {
    await this.click(button);
    await this.page.locator('dialog').waitFor({ state: 'detached' });
  }

  /** Enters a line at the prompt, and returns its answer. */
  async command(line: string): Promise<string | null> {
    const answers = this.page.locator('samp:not([aria-busy=true])');
    await answers.first().waitFor();
    const next = answers.nth(await answers.count());
    await this.fill('Command', line);
    await this.click('Run');
    return next.textContent();
  }

  /** Returns a function that reads the text of a tile. */
  tile(label: string): () => Promise<string | null> {
    return () => this.page.locator(`[data-tile="${label}"]`).textContent();
  }
}
