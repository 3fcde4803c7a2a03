/** The orders of `merganser partitions` over HTTP, below /v1/admin/partitions. `/status` shows their effect. */
import { Hono } from 'hono';
import { answerWithProblems, readJsonBody, withFields } from './json-request.js';
import { problem } from '../../http/problem.js';
import { MAX_PARTITIONS } from '../../../base/limits.js';
import { checkWhole } from '../../../base/argument.js';

export interface PartitionOrders {
  /** Errors: NOT_READY. */
  pause(isPaused: boolean): void;
  /** Creates the lost partitions again. Errors: NOT_READY; BAD_ARGUMENT if `confirmed` lacks one of them. */
  reset(confirmed?: readonly unknown[]): number[];
}

export function partitionApp(source: {
  partitionAdmin(): PartitionOrders;
  splitObstacles(count: number): string[];
}): Hono {
  const app = new Hono();
  for (const paused of [true, false])
    app.post(paused ? '/pause' : '/resume', withFields({}), (c) =>
      answerWithProblems(() => {
        source.partitionAdmin().pause(paused);
        return c.json({ paused });
      }),
    );
  // The request names the partitions, so that it gives up none that was lost after the operator has confirmed it.
  app.post('/reset', withFields({ partitions: 'object' }), async (c) => {
    const { partitions } = await readJsonBody(c);
    if (!Array.isArray(partitions)) return problem('BAD_ARGUMENT', 400, 'partitions must list the lost partitions');
    return answerWithProblems(() => c.json({ partitions: source.partitionAdmin().reset(partitions) }));
  });
  app.post('/check', withFields({ partitions: 'number' }), async (c) => {
    const count = (await readJsonBody(c)).partitions as number;
    return answerWithProblems(() => {
      checkWhole('partitions', count, 2, MAX_PARTITIONS);
      return c.json({ obstacles: source.splitObstacles(count) });
    });
  });
  return app;
}
