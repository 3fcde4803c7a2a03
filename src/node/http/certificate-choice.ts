/** Lets a TLS server present each client the certificate for the name or the address that it has dialled. */
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext, type SecureContextOptions, type Server } from 'node:tls';
import type { Certificates } from '../access/certificates.js';

export class CertificateChoice {
  readonly #certificates: Certificates;
  /** A renewal replaces the options, and so their entries. */
  readonly #contexts = new WeakMap<SecureContextOptions, SecureContext>();
  #installed: SecureContextOptions | undefined;

  constructor(certificates: Certificates) {
    this.#certificates = certificates;
  }

  /** For `SNICallback`. With undefined, the certificate of `prepare` stays. */
  ofName(name: string): SecureContext | undefined {
    const options = this.#certificates.contextOfName(name);
    if (options === undefined) return undefined;
    if (!this.#contexts.has(options)) this.#contexts.set(options, createSecureContext(options));
    return this.#contexts.get(options);
  }

  /**
   * Must be called just before the handshake of a connection begins. Node.js has no callback for a client that requests
   * no name, so this replaces the server's default. Handshakes that have begun keep theirs.
   */
  prepare(server: Server, socket: Socket): void {
    const options = this.#certificates.contextAt(socket.localAddress);
    if (options !== this.#installed) server.setSecureContext(options);
    this.#installed = options;
  }
}
