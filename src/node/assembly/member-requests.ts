/** Requests to the administration API of other members, which also reach those that refuse a link. */
import type { MemberStatus } from '../cluster/cluster.js';
import { requestProven } from '../cluster/peers/admin-request.js';
import { httpUrlAt } from '../runtime/config.js';
import type { NodeParts } from './node-parts.js';

const TIMEOUT_MS = 10_000;

export function otherMembers({ admin, engine }: NodeParts): MemberStatus[] {
  return admin
    .members()
    .filter(({ node, state }) => node !== engine.replica.node && state !== 'closed' && state !== 'evicted');
}

/** Tries the addresses of a member in turn, and throws the last error. The answer must name the member as `node`. */
export async function askMember(
  parts: NodeParts,
  member: string,
  path: string,
  body: object,
): Promise<Readonly<Record<string, unknown>>> {
  const { access, endpoints, replicator } = parts;
  const link = replicator.membership.members.get(member)?.linkId;
  const dialled = link === undefined ? undefined : endpoints.dialledUrl(link);
  const advertised = otherMembers(parts).find(({ node }) => node === member)?.addresses ?? [];
  // A member without an address can be a seed.
  const others = advertised.length > 0 ? advertised : endpoints.seeds().map(({ url }) => url);
  let failure = new Error('it has no address');
  for (const address of new Set(dialled === undefined ? others : [dialled, ...others])) {
    try {
      const content = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(TIMEOUT_MS) };
      const answer = await requestProven('split', httpUrlAt(address, path), content, access);
      if (answer['node'] === member) return answer;
      failure = new Error(`another node answers at ${address}`);
    } catch (error) {
      failure = error as Error;
    }
  }
  throw failure;
}
