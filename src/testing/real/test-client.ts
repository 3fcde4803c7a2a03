/** An SDK client of a test cluster. The cluster can wait for it, and `checkProperty` can interfere with its writes. */
import type { KeyWriteOptions } from '../../client/call-options.js';
import { Database } from '../../client/database.js';
import type { ConnectOptions } from '../../client/index.js';
import { clearTimeout, setTimeout } from '../../node/runtime/real-time.js';

/** Longer than the longest pause between two attempts to connect. A client whose token is refused never answers. */
const ANSWER_MS = 5_000;
const PAUSE_MS = 20;

export interface ClientWrite {
  readonly client: TestClient;
  readonly durable: NonNullable<ConnectOptions['durable']>;
  readonly hasTimeLimit: boolean;
  readonly signal: AbortSignal | undefined;
  /** Call it in the same turn, or later calls overtake the write. @param signal replaces that of the caller */
  send(signal?: AbortSignal): Promise<unknown>;
}

export class TestClient {
  readonly db: Database;
  readonly region: string;
  /** Rises with each write, subscription and delivered value. */
  events = 0;
  readonly #throttles: { readonly isHolding: boolean }[] = [];
  readonly #holdsReads: boolean;
  readonly #hasTokenFunction: boolean;

  constructor(region: string, url: string, options: ConnectOptions, carry: (write: ClientWrite) => Promise<unknown>) {
    this.db = new Database([url], options);
    this.region = region;
    this.#holdsReads = options.read === 'session';
    this.#hasTokenFunction = typeof options.token === 'function';
    const { sink } = this.db['calls'];
    const [write, subscribe] = [sink.write.bind(sink), sink.subscribe.bind(sink)];
    sink.write = (target, operation, given: KeyWriteOptions | undefined): Promise<never> => {
      this.events++;
      const durable = given?.durable ?? options.durable ?? 0;
      return carry({
        client: this,
        durable,
        hasTimeLimit: (given?.timeout ?? options[durable === 0 ? 'timeout' : 'durableTimeout']) !== Infinity,
        signal: given?.signal,
        send: (signal) => write(target, operation, signal === undefined ? given : { ...given, signal }),
      }) as Promise<never>;
    };
    sink.subscribe = (target, operation, listener, settings): (() => void) => {
      if (settings?.limited !== undefined) this.#throttles.push(settings.limited);
      const received = (value: never): void => {
        this.events++;
        listener(value);
      };
      this.events++;
      return subscribe(target, operation, received, settings);
    };
  }

  /** Whether a throttle holds a value back from its listener. */
  get isThrottling(): boolean {
    return this.#throttles.some(({ isHolding }) => isHolding);
  }

  /** Whether a connection is due. With a token function, a refused client tries for ever, which a test may intend. */
  get isReconnecting(): boolean {
    return this.events > 0 && !this.#hasTokenFunction && this.db.status().state === 'connecting';
  }

  /** Waits until the node has executed the client's earlier calls, and the client has handled what the node had sent. */
  async roundTrip(): Promise<void> {
    const { db } = this;
    if (this.events === 0) return;
    if (!this.#holdsReads) return void (await settlesWithin(ANSWER_MS, db.token()));
    // A read could take the LOST_WRITES that is meant for the application.
    for (let ms = 0; ms < ANSWER_MS && db.status().state === 'connecting'; ms += PAUSE_MS) await pause(PAUSE_MS);
    for (let turn = 0; turn < PAUSE_MS; turn++) await pause(1);
  }
}

/** In real time, also under fake timers. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms));
}

export function settlesWithin(ms: number, work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve(false), ms);
    void Promise.allSettled([work]).then(() => {
      clearTimeout(timer);
      return resolve(true);
    });
  });
}
