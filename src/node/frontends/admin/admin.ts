/**
 * The administration interface over HTTP, below /v1/admin: confirm that the cluster is new, evict a member, drain this
 * node, leave the cluster, compare data with the peers, list slow commands, list and discard failed uploads of objects,
 * and manage partitions, access tokens and invitations.
 *
 * The listener passes on only the requests of administrators. At a node without a secret, every sender is an
 * administrator, so `sameOrigin` keeps foreign web pages from sending requests through an operator's browser (CSRF).
 *
 * `withFields` validates the JSON body of a route; `?` marks an optional field. Errors are answered as JSON problem
 * documents: `problem` builds one, and `answerWithProblems` converts a thrown error into one.
 */
import type { HttpBindings } from '@hono/node-server';
import { Hono, type MiddlewareHandler } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import type { MerganserError } from '../../../base/error.js';
import type { Objects } from '../../../objects/index.js';
import type { EvictionOrders } from '../../../sync/membership/evictions.js';
import type { MemberStatus } from '../../cluster/cluster.js';
import { type Recipient, recipientRefusal } from '../../access/recipient.js';
import type { SlowCommands } from '../../service/slow-commands.js';
import { type EvictOrder, isIncarnation } from '../../cluster/peers/eviction-relay.js';
import type { Verification } from '../../cluster/waits.js';
import { invitationApp, type InvitationSource } from './invitation-routes.js';
import { omitFromAudit } from '../../http/audit.js';
import { answerAfter, answerWithProblems, readJsonBody, withFields } from './json-request.js';
import { isOwnPage } from '../../http/origins.js';
import { partitionApp, type PartitionSource } from './partition-routes.js';
import { problem } from '../../http/problem.js';
import { tokenApp, type TokenSource } from './token-routes.js';
import type { FrozenRights } from '../../cluster/frozen-rights.js';
import { provenAnswer } from '../../cluster/peers/admin-request.js';

/** The actions behind the routes. node/assembly/node.ts implements them. */
export interface AdminSource extends InvitationSource, PartitionSource, TokenSource {
  /** Compares this node's data with every peer. */
  verify(repair: boolean): Promise<readonly Verification[]>;
  /** Removes deleted data from the files of all members. */
  compact(): Promise<object>;
  /** Confirms that the cluster is new: no unknown node has earlier data. Bounded counters wait for this. */
  bootstrap(): void;
  /** The bounded counters with a prefix in which crashes have frozen rights of this node. Errors: those of writes. */
  frozenRights(prefix: string, recovers: boolean): Promise<FrozenRights>;
  /** Removes a member; with `force`, even if it seems to run. Errors: NOT_FOUND, BAD_ARGUMENT, MEMBER_ALIVE. */
  evict(node: string, force: boolean): MemberStatus;
  /** Carries out an eviction that an operator has ordered at another node. Returns whether it changed anything. */
  carryOutEviction(order: EvictOrder): boolean;
  /** The evictions that this node has carried out. */
  evictionOrders(): EvictionOrders;
  /**
   * Resolves once the node has left, just before it closes, with the number of slices of objects that no other node has
   * confirmed. Errors: BAD_ARGUMENT, TIMEOUT, SHUTTING_DOWN.
   * @param force leaves even if no other member can take the data
   */
  leave(force: boolean): Promise<number>;
  /** Resolves once the node has handed over its data and clients. Errors: TIMEOUT, SHUTTING_DOWN. */
  drain(): Promise<void>;
  /** Begins a restart without data. */
  reset(): void;
  /** Moves the global port for Redis clients to a region. Errors: BAD_ARGUMENT, TIMEOUT, SHUTTING_DOWN. */
  failOver(to: string, force: boolean): Promise<object>;
  /** Makes this node decide conditions where the voters lack a majority. Returns the number of such stores. */
  takeOverDecisions(): Promise<number>;
  slowCommands(): SlowCommands;
  readonly objects: Objects;
}

/** Requests contain only a node name and a few options. */
const MAX_BODY_BYTES = 16 << 10;

/** Refuses web pages of other origins. */
export const sameOrigin: MiddlewareHandler = async (c, next) => {
  const origin = c.req.header('origin');
  if (origin !== undefined && !isOwnPage(origin, c.req.header('host'))) {
    return problem('ORIGIN_REFUSED', 403, `pages from ${origin} may not administer this node`);
  }
  await next();
  return undefined;
};

/** An app that checks the origin, size, credentials and recipient of each request. */
function guardedApp(source: AdminSource): Hono {
  const app = new Hono();
  app.use('*', sameOrigin);
  // Replace the lightweight request of Hono's Node.js adapter with a real `Request`. If there is no Content-Length,
  // `bodyLimit` copies the request, and that fails for the lightweight one.
  app.use('*', (c, next) => {
    c.req.raw = c.req.raw.clone();
    return next();
  });
  app.use(
    '*',
    bodyLimit({
      maxSize: MAX_BODY_BYTES,
      onError: () => problem('MESSAGE_TOO_LARGE', 413, `a request may have at most ${MAX_BODY_BYTES} bytes`),
    }),
  );
  app.use('*', checkCredentialsWithBody(source));
  app.use('*', checkRecipient(source));
  return app;
}

export function adminApp(source: AdminSource): Hono {
  const app = guardedApp(source);
  app.post('/bootstrap', withFields({}), (c) => {
    source.bootstrap();
    return c.json({ complete: true });
  });
  for (const action of ['rights', 'recover'])
    app.post(`/${action}`, withFields({ prefix: 'string?' }), async (c) => {
      const { prefix = '' } = await readJsonBody(c);
      return answerAfter(source.frozenRights(prefix as string, action === 'recover'));
    });
  // This route accepts two kinds of requests:
  // - an operator's order: `node` and `force`;
  // - an order forwarded by the node `by`: `node`, `incarnation` and the public `key` of the process to evict.
  const evictFields = withFields({
    node: 'string',
    force: 'boolean?',
    incarnation: 'number?',
    key: 'string?',
    by: 'object?',
  });
  app.post('/evict', evictFields, async (c) => {
    const { force, incarnation, key, by, ...fields } = await readJsonBody(c);
    const node = fields['node'] as string;
    const isForwarded = incarnation !== undefined || key !== undefined || by !== undefined;
    if (!isForwarded) return answerWithProblems(() => c.json(source.evict(node, force === true)));
    if (typeof incarnation !== 'number' || typeof key !== 'string' || !isIncarnation(by))
      return problem('BAD_ARGUMENT', 400, 'a forwarded eviction needs incarnation, key, by.node and by.incarnation');
    // Nodes retry forwarded orders, so audit only an order that has changed something.
    if (!source.carryOutEviction({ node, incarnation, key, by })) omitFromAudit(c);
    return c.json({ node, incarnation });
  });
  // The answer is signed with the cluster's secret. The signature covers the Authorization header to prevent replays.
  app.get('/evictions', withFields({}), (c) =>
    provenAnswer('eviction orders', source.evictionOrders(), c.req.header('authorization') ?? '', source.access.secret),
  );
  app.post('/verify', withFields({ repair: 'boolean?' }), async (c) => {
    const { repair } = await readJsonBody(c);
    return c.json(await source.verify(repair === true));
  });
  app.post('/leave', withFields({ force: 'boolean?' }), async (c) => {
    const { force } = await readJsonBody(c);
    return answerAfter(
      source.leave(force === true).then((undeliveredSlices) => ({ state: 'left', undeliveredSlices })),
    );
  });
  app.post('/compact', withFields({}), () => answerAfter(source.compact()));
  app.post('/drain', withFields({}), () => answerAfter(source.drain().then(() => ({ state: 'drained' }))));
  app.post('/reset', withFields({}), (c) =>
    answerWithProblems(() => {
      source.reset();
      return c.json({ state: 'restarting' });
    }),
  );
  app.post('/failover', withFields({ to: 'string?', force: 'boolean?' }), async (c) => {
    const { to, force } = await readJsonBody(c);
    if (to !== undefined) return answerAfter(source.failOver(to as string, force === true));
    return answerAfter(source.takeOverDecisions().then((takenOver) => ({ takenOver })));
  });
  app.get('/slowlog', withFields({}), (c) => c.json(source.slowCommands()));
  app.get('/failed-uploads', withFields({}), (c) => c.json(source.objects.failedUploads()));
  app.post('/discard', withFields({ bucket: 'string', key: 'string' }), async (c) => {
    const { bucket, key } = await readJsonBody(c);
    return answerWithProblems(() => {
      source.objects.discardUpload(bucket as string, key as string);
      return c.json({ bucket, key });
    });
  });
  app.route('/partitions', partitionApp(source));
  app.route('/tokens', tokenApp(source));
  app.route('/invitations', invitationApp(source));
  return app;
}

/**
 * Checks the credentials a second time, once the body has arrived. A proof of the secret is a signature that includes
 * the body, so this detects a body that was changed on the way. Only POST routes read a body.
 */
function checkCredentialsWithBody({ access }: AdminSource): MiddlewareHandler {
  return async (c, next) => {
    const { incoming } = c.env as HttpBindings;
    const body = c.req.method === 'POST' ? await c.req.raw.clone().text() : '';
    try {
      access.recheckRequest(incoming, body);
    } catch (error) {
      const { code, message } = error as MerganserError;
      return problem(code, 401, message);
    }
    await next();
    return undefined;
  };
}

/**
 * Refuses a request that is meant for another node. All nodes accept the same credentials, so a hostile program could
 * relay a request to the wrong node. The optional field `recipient` therefore names the intended node and, on the same
 * machine, the address that the sender has connected to. That address is compared with the socket's.
 */
function checkRecipient(source: AdminSource): MiddlewareHandler {
  return async (c, next) => {
    const { recipient } = await readJsonBody(c);
    if (recipient === undefined) return next();
    // Without a secret, skip the address check, because a relaying program could send requests of its own anyway.
    const socket = source.access.secret === undefined ? undefined : (c.env as HttpBindings).incoming.socket;
    const refusal = recipientRefusal(Object(recipient) as Recipient, source.status(), socket);
    return refusal === undefined ? next() : problem('BAD_ARGUMENT', 400, refusal);
  };
}
