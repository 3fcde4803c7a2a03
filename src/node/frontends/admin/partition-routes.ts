/** The orders of `merganser partitions` over HTTP, below /v1/admin/partitions. `/status` shows their effect. */
import { type Context, Hono } from 'hono';
import { answerAfter, answerWithProblems, readJsonBody, withFields } from './json-request.js';
import { problem } from '../../http/problem.js';
import { MAX_PARTITIONS } from '../../../base/limits.js';
import { checkWhole } from '../../../base/argument.js';
import { provenAnswer } from '../../cluster/peers/admin-request.js';
import type { AccessControl } from '../../access/access-control.js';

export interface PartitionOrders {
  /** Errors: NOT_READY. */
  pause(isPaused: boolean): void;
  /** Creates the lost partitions again. Errors: NOT_READY; BAD_ARGUMENT if `confirmed` lacks one of them. */
  reset(confirmed?: readonly unknown[]): number[];
}

export interface SplitCheck {
  readonly obstacles: readonly string[];
  /** The numbers of partitions that the nodes have now. */
  readonly layouts: readonly number[];
}

/** Names a process that was split, and the incarnation before it. */
export interface Notice {
  readonly node: string;
  readonly incarnation: number;
  readonly previous: number;
}

export interface PartitionSource {
  readonly node: string;
  readonly access: AccessControl;
  /** Errors: BAD_ARGUMENT if the cluster has no partitions. */
  partitionAdmin(): PartitionOrders;
  /** Why the cluster, or only this node, should not be split into so many partitions. */
  checkSplit(count: number, isLocal: boolean): Promise<SplitCheck>;
  /** Returns the members that have the notice. */
  witnessSplit(notice: Notice): Promise<string[]>;
}

export function partitionApp(source: PartitionSource): Hono {
  const app = new Hono();
  const answer = (c: Context, content: object): Response =>
    provenAnswer('split', { node: source.node, ...content }, c.req.header('authorization') ?? '', source.access.secret);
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
  app.post('/check', withFields({ partitions: 'number', local: 'boolean?' }), async (c) => {
    const { partitions, local } = await readJsonBody(c);
    const check = async (): Promise<Response> => {
      checkWhole('partitions', partitions, 2, MAX_PARTITIONS);
      return answer(c, await source.checkSplit(partitions as number, local === true));
    };
    return answerAfter(check());
  });
  app.post('/notice', withFields({ node: 'string', incarnation: 'number', previous: 'number' }), async (c) => {
    const notice = (await readJsonBody(c)) as unknown as Notice;
    return answerAfter(source.witnessSplit(notice).then((witnesses) => answer(c, { witnesses })));
  });
  return app;
}
