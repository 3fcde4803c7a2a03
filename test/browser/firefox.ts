/** Debian's Firefox, driven by WebDriver BiDi. Playwright needs a build of its own for that browser. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { WebSocket } from 'ws';
import { aFolder, atTheEnd } from '../node/nodes.js';

export interface Firefox {
  readonly downloads: string;
  open(url: string): Promise<void>;
  /** Clicks the button with this text, and returns whether the page has one. */
  click(text: string): Promise<boolean>;
}

export async function aFirefox(): Promise<Firefox> {
  const [profile, downloads] = [await aFolder(), await aFolder()];
  const preferences = {
    'browser.download.folderList': 2,
    'browser.download.dir': downloads,
    // Without names and proxies, it reaches none of its maker's services.
    'network.dns.disabled': true,
    'network.proxy.type': 0,
    'network.trr.mode': 5,
  };
  const lines = Object.entries(preferences).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`);
  await writeFile(`${profile}/user.js`, lines);
  const child = spawn('/usr/bin/firefox-esr', ['--headless', '--profile', profile, '--remote-debugging-port', '0'], {
    env: { PATH: process.env['PATH'], HOME: profile },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const exited = once(child, 'exit');
  atTheEnd(async () => void (child.kill(), await exited));
  let address;
  for await (const line of createInterface({ input: child.stderr }))
    if ((address = /ws:\/\/\S+/.exec(line)?.[0])) break;
  child.stderr.resume();
  const socket = new WebSocket(`${address}/session`);
  await once(socket, 'open');
  // One command at a time, and no events, so the next message is the answer.
  const command = async (method: string, params: object) => {
    socket.send(JSON.stringify({ id: 1, method, params }));
    const { result, message } = JSON.parse(String((await once(socket, 'message'))[0]));
    if (result === undefined) throw new Error(message);
    return result;
  };
  await command('session.new', { capabilities: {} });
  const { context } = await command('browsingContext.create', { type: 'tab' });
  return {
    downloads,
    open: (url) => command('browsingContext.navigate', { context, url, wait: 'complete' }),
    async click(text) {
      const expression = `[...document.querySelectorAll('button')].some((one) => one.textContent === ${JSON.stringify(text)} && !one.click())`;
      const evaluation = { expression, target: { context }, awaitPromise: false, userActivation: true };
      return (await command('script.evaluate', evaluation)).result?.value === true;
    },
  };
}
