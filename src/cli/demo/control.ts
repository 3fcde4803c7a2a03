/**
 * HTTP interface of the demo on the loopback address, used by its pages: compare regions, cut and heal links, kill a
 * region, write a burst, play the heal scene. The pages read its address from a replicated register. Only pages from
 * this machine may use it.
 */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import { Hono } from 'hono';
import { cors } from 'hono/cors';

export interface ControlSource {
  /** The demo's state as JSON-compatible data. */
  readonly state: () => object;
  // `cut`, `heal` and `kill` return false for an unknown link or region.
  readonly cut: (link: string) => Promise<boolean>;
  readonly heal: (link: string) => Promise<boolean>;
  readonly kill: (region: string) => boolean;
  /** Plays the heal scene: partitions the regions, writes on both sides, and reconnects them (play.ts). */
  readonly play: () => void;
  /** Writes many increments in every region (burst.ts). */
  readonly burst: () => void;
}

export class Control {
  readonly port: number;
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
    this.port = (server.address() as AddressInfo).port;
  }

  static async open(source: ControlSource): Promise<Control> {
    const listen = getRequestListener(controlApp(source).fetch, { overrideGlobalObjects: false });
    const server = createServer((request, response) => {
      listen(request, response).catch(() => response.destroy());
    });
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(0, '127.0.0.1', resolve);
    });
    return new Control(server);
  }

  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
    });
  }
}

export function controlApp({ state, cut, heal, kill, play, burst }: ControlSource): Hono {
  const app = new Hono();
  app.use(cors({ origin: (origin) => (isLocal(origin) ? origin : null), allowMethods: ['GET', 'POST'] }));
  // CORS only hides the response from a foreign page. Refuse its request too, so that a POST has no effect.
  app.use(async (c, next) => {
    const origin = c.req.header('origin');
    if (origin !== undefined && !isLocal(origin)) return c.json({ error: `pages from ${origin} are not allowed` }, 403);
    await next();
    return undefined;
  });
  app.get('/state', (c) => c.json(state()));
  app.post('/links/:name/:action{cut|heal}', async (c) => {
    const { name, action } = c.req.param();
    const isFound = await (action === 'cut' ? cut(name) : heal(name));
    return isFound ? c.json(state()) : c.json({ error: `no link ${name}` }, 404);
  });
  app.post('/regions/:name/kill', (c) => {
    return kill(c.req.param('name')) ? c.json(state()) : c.json({ error: 'no such region' }, 404);
  });
  app.post('/play', (c) => {
    play();
    return c.json(state());
  });
  app.post('/burst', (c) => {
    burst();
    return c.json(state());
  });
  return app;
}

function isLocal(origin: string): boolean {
  return URL.canParse(origin) && ['localhost', '127.0.0.1', '[::1]'].includes(new URL(origin).hostname);
}
