/**
 * Exchanges slices, the parts of up to 4 MB into which objects are divided, with other nodes. Slices travel over HTTP
 * connections of their own, because on a link they would delay the replication. The nodes prove that they have the
 * secret of the cluster, as for administrative requests.
 *
 * An address that has let a request time out is *silent*, and is tried last until it answers a probe. Otherwise, an
 * address behind a firewall would delay each slice.
 *
 * The requests go to `SLICES_PATH`. A node *keeps* a slice if it protects the slice from eviction; its other slices are
 * only cached.
 *
 *   `read`      GET NAME      fetches a slice
 *   `send`      PUT NAME      uploads a slice for the receiver to keep
 *   `keep`      PUT kept      makes the receiver keep slices that it already has
 *   `release`   DELETE NAME   allows the receiver to evict a slice
 *
 * Callers pass and receive slices in *sealed* form: the bytes with a checksum. If the cluster has a secret, this class
 * encrypts the slices for the transfer.
 */
import { Agent, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { finished } from 'node:stream';
import { onAbort } from '../../base/abort.js';
import {
  type Cluster,
  MAX_SEALED_BYTES,
  type OtherNode,
  type Sealed,
  silentLast,
  sliceName,
} from '../../objects/index.js';
import type { AccessControl } from '../access/access-control.js';
import { administratorHeader } from '../access/administrator-proof.js';
import { decryptSlice, encryptSlice, ENCRYPTION_BYTES } from '../access/slice-encryption.js';
import { httpUrlAt } from '../runtime/config.js';
import { sendToNode } from '../cluster/node-request.js';

/** A request fails after this time without progress. */
export const SILENCE_MS = 10_000;
/** After this time, progress no longer resets the timeout, because an attacker could trickle bytes for ever. */
const MAX_EXTENSION_MS = 600_000;
/** A silent address is probed at most this often, by a request for a slice that does not exist. */
const PROBE_MS = 15_000;
const PROBE_SLICE = sliceName('0'.repeat(32), 0);
/** The log quotes at most this much of a refusal. */
const MAX_CAUSE_BYTES = 400;
/** Connections stay open for the next slice. */
const KEEP_ALIVE = { keepAlive: true, timeout: 2 * SILENCE_MS };
/** The path of slices at every node. */
export const SLICES_PATH = '/v1/slices/';
/**
 * A reserved slice name for `keep`. The body of a PUT to this name is a list of slice names, and the response lists the
 * slices that the receiver keeps.
 */
export const KEPT_NAMES = 'kept';

export interface SliceExchangeOptions {
  readonly self: string;
  /** The other nodes that are up. */
  readonly others: () => readonly OtherNode[];
  /** The URLs at which peers dial a node, such as `ws://10.0.0.2:7400/peer`. */
  readonly addressesOf: (node: string) => readonly string[];
  /** Whether a node can upload to a bucket's backing store (external object storage). By default, no node can. */
  readonly canUpload?: Cluster['canUpload'];
  readonly machineOf?: Cluster['machineOf'];
  readonly access: AccessControl;
  /** Called when an address is unreachable or refuses this node. Not called again until a request to it has worked. */
  readonly onFailure?: (address: string, cause: string) => void;
}

interface SliceRequest {
  /** The name of the slice. */
  readonly name: string;
  readonly method: 'GET' | 'PUT' | 'DELETE';
  readonly body?: readonly Buffer[];
  readonly signal?: AbortSignal;
}

export class SliceExchange implements Cluster {
  readonly self: string;
  readonly others: () => readonly OtherNode[];
  readonly #options: SliceExchangeOptions;
  readonly #agents = { plain: new Agent(KEEP_ALIVE), encrypting: new HttpsAgent(KEEP_ALIVE) };
  /** The silent addresses, each with the time of its last timeout or probe. */
  readonly #silentAt = new Map<string, number>();
  /** The addresses whose failure was reported. */
  readonly #reportedAddresses = new Set<string>();

  constructor(options: SliceExchangeOptions) {
    this.self = options.self;
    this.others = options.others;
    this.#options = options;
  }

  machineOf(node: string): string | undefined {
    return this.#options.machineOf?.(node);
  }

  hasAddress(node: string): boolean {
    return this.#options.addressesOf(node).length > 0;
  }

  canUpload(node: string, bucket: string): boolean {
    return this.#options.canUpload?.(node, bucket) === true;
  }

  /** Whether all addresses of a node are silent. Also starts the probes that are due. */
  isSilent(node: string): boolean {
    return (
      this.#silentAt.size > 0 && this.#options.addressesOf(node).every((address) => this.#checkSilentAndProbe(address))
    );
  }

  /** Returns whether an address is silent, and probes it if that is due. */
  #checkSilentAndProbe(address: string): boolean {
    const since = this.#silentAt.get(address);
    if (since === undefined) return false;
    if (performance.now() - since >= PROBE_MS) {
      this.#silentAt.set(address, performance.now());
      // Probe in the background. Any response, even "not found", removes the address from `#silentAt`.
      this.#requestAddress(address, { name: PROBE_SLICE, method: 'GET' }).catch(() => undefined);
    }
    return true;
  }

  /** Fetches a slice from a node. Undefined if the node lacks it or gives no valid answer. */
  async read(node: string, name: string, signal: AbortSignal): Promise<Buffer | undefined> {
    const encrypted = await this.#tryAddresses(node, { name, method: 'GET', signal });
    return encrypted && decryptSlice(this.#options.access.secret, name, encrypted);
  }

  /** Sends a slice to a node. Returns whether the node has confirmed that it keeps the slice. */
  async send(node: string, name: string, sealed: Sealed): Promise<boolean> {
    return (await this.#put(node, name, sealed)) !== undefined;
  }

  /** Requests that a node keep the named slices, as far as it already has them. Returns the names that it confirms. */
  async keep(node: string, names: readonly string[]): Promise<readonly string[]> {
    const kept = await this.#put(node, KEPT_NAMES, [Buffer.from(names.join())]);
    return kept === undefined || kept.length === 0 ? [] : kept.toString().split(',');
  }

  /**
   * Sends an encrypted PUT. The node responds with a *receipt*, which proves that it has received this request
   * (`receiptLabel`). Returns the decrypted receipt; undefined if there is no valid receipt.
   */
  async #put(node: string, name: string, pieces: readonly Buffer[]): Promise<Buffer | undefined> {
    const { secret } = this.#options.access;
    // Try each secret, identified by its fingerprint: during a rotation, the other node may have only one of them. A
    // cluster without a secret makes one attempt.
    for (const fingerprint of secret?.fingerprints ?? [undefined]) {
      // The secrets may have been reloaded during the previous attempt.
      const wasRemoved =
        fingerprint !== undefined && secret !== undefined && !secret.fingerprints.includes(fingerprint);
      if (wasRemoved) continue;
      const body = encryptSlice(secret, name, pieces, fingerprint);
      const receipt = await this.#tryAddresses(node, { name, method: 'PUT', body });
      // The first piece of an encrypted body has the random IV, which ties the receipt to this request.
      const firstPiece = body[0] as Buffer;
      if (receipt !== undefined) return decryptSlice(secret, receiptLabel(name, node, firstPiece), receipt);
      // Another secret cannot help if the node does not respond at all.
      if (this.isSilent(node)) break;
    }
    return undefined;
  }

  /** Allows a node to evict a slice of a failed upload. Returns whether the node has confirmed the request. */
  async release(node: string, name: string): Promise<boolean> {
    return (await this.#tryAddresses(node, { name, method: 'DELETE' })) !== undefined;
  }

  /**
   * Tries the addresses of a node until one responds. Returns the body of the response; undefined if no address
   * responds, or if the status is not 200.
   */
  async #tryAddresses(node: string, request: SliceRequest): Promise<Buffer | undefined> {
    const addresses = silentLast(this.#options.addressesOf(node), (address) => this.#checkSilentAndProbe(address));
    for (const address of addresses) {
      try {
        return await this.#requestAddress(address, request);
      } catch {
        // Another address may be reachable.
      }
    }
    return undefined;
  }

  /** Returns the body of the response; undefined if the status is not 200. Throws on a timeout or connection error. */
  async #requestAddress(address: string, { name, method, body, signal }: SliceRequest): Promise<Buffer | undefined> {
    const { access } = this.#options;
    const url = httpUrlAt(address, SLICES_PATH + name);
    const agent = url.protocol === 'https:' ? this.#agents.encrypting : this.#agents.plain;
    // Builds the `Authorization` header. `channel` identifies the connection, to which the proof is bound.
    const authorise = (channel: string): string | undefined =>
      access.secret && administratorHeader(access.secret, { method, target: url.pathname, channel });
    const controller = new AbortController();
    const timer = setTimeout(() => {
      this.#reportFailure(address, 'it does not answer; check its --advertise');
      this.#silentAt.set(address, performance.now());
      controller.abort();
    }, SILENCE_MS).unref();
    const deadline = performance.now() + MAX_EXTENSION_MS;
    // Restarts the timeout. Called for each interim response (102 Processing) and each chunk of the body.
    const noteProgress = (): void => {
      if (performance.now() < deadline) timer.refresh();
    };
    const removeAbortListener = signal && onAbort(signal, () => controller.abort());
    try {
      const request = { method, agent, body, signal: controller.signal, authorise, onInterim: noteProgress };
      const answer = await sendToNode(url, request, () => access.peerTls);
      this.#silentAt.delete(address);
      const content = await contentOf(answer, noteProgress);
      const isRefused = answer.statusCode === 401 || answer.statusCode === 403;
      if (isRefused) this.#reportFailure(address, content?.toString('utf8', 0, MAX_CAUSE_BYTES) ?? 'it refuses');
      else this.#reportedAddresses.delete(address);
      return answer.statusCode === 200 ? content : undefined;
    } catch (error) {
      // Do not report an abort: either the caller has cancelled, or the timer has already reported the timeout.
      if (!controller.signal.aborted) this.#reportFailure(address, (error as Error).message);
      throw error;
    } finally {
      clearTimeout(timer);
      removeAbortListener?.();
    }
  }

  #reportFailure(address: string, cause: string): void {
    if (!this.#reportedAddresses.has(address)) this.#options.onFailure?.(address, cause);
    this.#reportedAddresses.add(address);
  }
}

/**
 * The label with which a receipt is encrypted. Only a node with the secret can create a receipt. The label includes the
 * receiver's name, because an attacker at the address of a stopped node could forward the request to another node. It
 * also includes the random prefix of the encrypted slice, so that an old receipt cannot be replayed.
 */
export function receiptLabel(slice: string, node: string, encrypted: Buffer): string {
  return `${slice} kept by ${node} after ${encrypted.toString('base64url', 0, ENCRYPTION_BYTES)}`;
}

/**
 * The body of a request or an answer; undefined if it is longer than a slice, or ends early.
 * @param onProgress called for each chunk
 */
export function contentOf(message: IncomingMessage, onProgress: () => void): Promise<Buffer | undefined> {
  const announced = Number(message.headers['content-length'] ?? Number.POSITIVE_INFINITY);
  // Copy into one buffer instead of collecting the chunks, which can be as short as one byte each. Bypass the buffer
  // pool of Node.js, because a small slice would keep a whole 8 kB pool in memory.
  const content = Buffer.allocUnsafeSlow(Math.min(announced, MAX_SEALED_BYTES + ENCRYPTION_BYTES));
  let length = 0;
  return new Promise((resolve) => {
    message.on('data', (chunk: Buffer) => {
      length += chunk.length;
      onProgress();
      if (length > content.length) message.destroy();
      else chunk.copy(content, length - chunk.length);
    });
    finished(message, (error) => resolve(error || length > content.length ? undefined : content.subarray(0, length)));
  });
}
