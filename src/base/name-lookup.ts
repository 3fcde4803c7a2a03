/**
 * Names that stand for several nodes, such as a service of Kubernetes. A socket of Node.js stays at the first address
 * that accepts the connection, which a frozen node still does. Its option `lookup` can lead it to another one.
 */

/** How long an address of a name may be silent before the next one is tried as well (RFC 8305). */
export const NEXT_ADDRESS_MS = 250;
/** Limits the connections for a name with many addresses. */
const MAX_FURTHER_ADDRESSES = 7;

export interface IpAddress {
  readonly address: string;
  readonly family: number;
}

/** The option `lookup` of a socket. */
export type Lookup = (
  name: string,
  options: { readonly all?: boolean | undefined },
  done: (error: Error | null, found: string | IpAddress[], family?: number) => void,
) => void;

/** The addresses that may belong to further nodes. The first ones of IPv4 and IPv6 count as one node. */
export function furtherAddresses(found: readonly IpAddress[]): IpAddress[] {
  return found
    .filter((one) => one.address !== found.find(({ family }) => family === one.family)?.address)
    .slice(0, MAX_FURTHER_ADDRESSES);
}

/** Passes addresses to a socket, in the form that it has asked for. */
export function answerLookup(found: IpAddress[], ...[, { all }, done]: Parameters<Lookup>): void {
  const [first] = found;
  if (all === true || first === undefined) done(null, found);
  else done(null, first.address, first.family);
}
