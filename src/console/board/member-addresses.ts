/** Chooses the addresses of members to which a page may send its token. */

const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/;

/** From another machine, a loopback address leads to that of the browser. An encrypted page stays encrypted. */
export function usableAddresses(members: readonly string[], page: Pick<URL, 'protocol' | 'hostname'>): string[] {
  return members.filter((address) => {
    const { protocol, hostname } = new URL(address);
    return (
      (protocol === 'https:' || page.protocol === 'http:') && (!LOOPBACK.test(hostname) || LOOPBACK.test(page.hostname))
    );
  });
}
