/**
 * Passes requests for the endpoints of operators to probes.ts or routes.ts.
 *
 * A server loads routes.ts for the first request that needs it. It keeps file descriptors free (open-files.ts), and as
 * CommonJS it can repeat a load that has failed. An embedded node loads it at once: the application may use up the
 * descriptors, and Node.js never retries a failed import of an ES module.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { sendError } from '../../http/problem.js';
import { answerProbe, type Audience } from './probes.js';
import type { HttpSource, Routes } from './routes.js';

let loadsOnFirstUse = false;

/** Called by `merganser start`, where the process runs nothing but a node. */
export function loadRoutesOnFirstUse(): void {
  loadsOnFirstUse = true;
}

export class AdminRequests {
  readonly #source: HttpSource;
  #routes: Routes | undefined;

  constructor(source: HttpSource) {
    this.#source = source;
    if (!loadsOnFirstUse) this.#load().catch((error: unknown) => source.reportError(error));
  }

  answer(audience: Audience, request: IncomingMessage, response: ServerResponse): void {
    this.#answer(audience, request, response).catch((error: unknown) =>
      sendError(response, this.#source.reportError(error)),
    );
  }

  async #answer(audience: Audience, request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (answerProbe(this.#source, audience, request, response)) return;
    const routes = this.#routes ?? (await this.#load());
    // The credentials may have ended during the load, which destroys the socket.
    if (!request.socket.destroyed) routes[audience](request, response);
  }

  async #load(): Promise<Routes> {
    const { routesOf } = await import('./routes.js');
    return (this.#routes ??= routesOf(this.#source));
  }
}
