/**
 * Invitations over HTTP. An administrator creates the code of an invitation. A new machine without credentials
 * exchanges that code for the secret of the cluster, and for the addresses of nodes to join (seeds).
 */
import type { HttpBindings } from '@hono/node-server';
import { Hono } from 'hono';
import { MerganserError } from '../../../base/error.js';
import type { AccessControl } from '../../access/access-control.js';
import type { NodeLog } from '../../runtime/log.js';
import { hostForOthers } from '../../runtime/reachability.js';
import type { NodeStatus } from '../../cluster/status.js';
import { answerWithProblems, readJsonBody, withFields } from './json-request.js';

export interface InvitationSource {
  readonly access: AccessControl;
  status(): NodeStatus;
}

/** One seed is enough for a new node to find all others. Further seeds help if that one is down. */
const MAX_SEEDS = 3;
/** Seven days. */
const MAX_TTL_MS = 604_800_000;

/** Creates invitations, for administrators. */
export function invitationApp(source: InvitationSource): Hono {
  const app = new Hono();
  app.post('/', withFields({ ttl: 'number' }), async (c) => {
    const { ttl } = await readJsonBody(c);
    return answerWithProblems(() => {
      if (typeof ttl !== 'number' || !(ttl > 0 && ttl <= MAX_TTL_MS))
        throw new MerganserError('BAD_ARGUMENT', `the body must be {"ttl": MILLISECONDS}, up to ${MAX_TTL_MS}`);
      // The first seed is this node. Its address for peers, `ws://host/peer`, becomes `http://host`.
      const [address] = seedAddresses(source.status());
      c.header('cache-control', 'no-store');
      return c.json({
        address: address?.replace(/^ws/, 'http').replace(/\/peer$/, ''),
        // `invite` needs the HTTP request, because the code is valid only as long as the administrator's credentials.
        code: source.access.invite((c.env as HttpBindings).incoming, ttl),
      });
    });
  });
  return app;
}

/**
 * The route at which a new machine redeems an invitation. It needs no credentials, because the path parameter `request`
 * proves possession of the code. Each use is audited with the sender's IP address.
 */
export function acceptanceApp(source: InvitationSource & { readonly log: NodeLog }): Hono {
  const app = new Hono();
  app.post('/:request', async (c) => {
    const from = source.access.addressOf((c.env as HttpBindings).incoming) ?? '';
    const { access, log } = source;
    let delayMs = 0;
    // `answerWithProblems` turns a thrown `MerganserError` into an error response.
    const response = answerWithProblems(() => {
      const status = source.status();
      const secrets = access.secret?.texts ?? [];
      const partitioning = status.partitions && { count: status.partitions.count, copies: status.partitions.copies };
      const content = { cluster: status.cluster, secrets, join: seedAddresses(status), partitioning };
      try {
        // `accept` verifies the proof, and encrypts `content` so that only the new machine can read it.
        const answer = access.invitations.accept(c.req.param('request'), content);
        log.info({ audit: 'join', from }, 'an invitation was used: a new machine receives the secret of the cluster');
        return c.json({ answer });
      } catch (error) {
        if (error instanceof MerganserError) delayMs = access.failures.noteFailure(from, error.code, 'join');
        throw error;
      }
    });
    // Delay the answer to repeated wrong codes, to slow down guessing.
    if (delayMs > 0) await new Promise<void>((resolve) => access.timers.after(delayMs, resolve));
    return response;
  });
  return app;
}

/** Up to MAX_SEEDS peer URLs for a new node to join. This node comes first, followed by other nodes that are up. */
function seedAddresses({ node, url, members }: NodeStatus): string[] {
  const running = members.filter(({ state }) => state === 'alive');
  const own = running.find((member) => member.node === node)?.addresses[0] ?? ownAddress(url);
  const others = running.flatMap((member) => (member.node === node ? [] : member.addresses.slice(0, 1)));
  return [own, ...others].filter((address) => address !== undefined).slice(0, MAX_SEEDS);
}

/**
 * Guesses this node's peer URL from its listening URL. Needed if it listens on all interfaces and advertises no URL.
 */
function ownAddress(listening: string | undefined): string | undefined {
  if (listening === undefined) return undefined;
  const url = new URL('/peer', listening.replace(/^http/, 'ws'));
  url.hostname = hostForOthers(url.hostname.replaceAll(/[[\]]/g, ''));
  return url.href;
}
