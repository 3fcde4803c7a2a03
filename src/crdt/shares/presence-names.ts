/**
 * The names under which clients appear among the sessions of a member (presence.ts):
 *
 *   U+0000, the kind of client, the time of its `join` in a fixed width, its id
 *
 * Only the node of a client edits its name, so to older releases such names are as opaque as any other.
 */

/** Applications cannot use names that begin with this. */
export const CLIENT_PREFIX = '\u0000';
/** A session of the SDK, whose id is the same at every node. */
const MOBILE = `${CLIENT_PREFIX}@`;
/** A client that ends with its connection. */
const LOCAL = `${CLIENT_PREFIX}#`;
/** A session whose id is the grant of a lease, and its revocation (leased-sessions.ts). */
const LEASED = `${CLIENT_PREFIX}+`;
const REVOKED = `${CLIENT_PREFIX}-`;
/** Begins the grant in a leave mark, which no lease has. The marks of one second share a grant. */
const MARK_GRANT = '*';
const TIME_DIGITS = 10;
const ID_START = MOBILE.length + TIME_DIGITS;

export interface Client {
  readonly id: string;
  /** Whether it can continue at another node. */
  readonly isMobile: boolean;
}

export function nameOf({ id, isMobile }: Client, time: number): string {
  return `${isMobile ? MOBILE : LOCAL}${time.toString(36).padStart(TIME_DIGITS, '0')}${id}`;
}

export function isMobile(name: string): boolean {
  return name.startsWith(MOBILE);
}

export function isNameOf(name: string, client: Client): boolean {
  return (
    name.startsWith(client.isMobile ? MOBILE : LOCAL) &&
    name.length === ID_START + client.id.length &&
    name.endsWith(client.id)
  );
}

/** Milliseconds since 1970; 0 for a name of another form. */
export function timeOf(name: string): number {
  const hasTime = isMobile(name) || name.startsWith(LOCAL) || grantIn(name) !== undefined;
  return hasTime ? Number.parseInt(name.slice(MOBILE.length, ID_START), 36) || 0 : 0;
}

export function leasedName(grant: string, time: number): string {
  return `${LEASED}${time.toString(36).padStart(TIME_DIGITS, '0')}${grant}`;
}

export function isLeased(name: string): boolean {
  return name.startsWith(LEASED);
}

export function revocationOf(leased: string): string {
  return REVOKED + leased.slice(LEASED.length);
}

export function leaveMarkAt(time: number): string {
  return revocationOf(leasedName(`${MARK_GRANT}${Math.ceil(time / 1000).toString(36)}`, time));
}

export function isLeaveMark(name: string): boolean {
  return name[ID_START] === MARK_GRANT && name.startsWith(REVOKED);
}

/** The latest time of the leave marks with this grant; undefined for the grant of a lease. */
export function timeOfMarks(grant: string): number | undefined {
  return grant.startsWith(MARK_GRANT) ? 1000 * Number.parseInt(grant.slice(MARK_GRANT.length), 36) : undefined;
}

/** The grant of a leased session or of a revocation; undefined for other names. */
export function grantIn(name: string): string | undefined {
  return isLeased(name) || name.startsWith(REVOKED) ? name.slice(ID_START) : undefined;
}
