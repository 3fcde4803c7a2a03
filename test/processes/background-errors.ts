/**
 * Makes a test fail as soon as a background process fails. The test wraps its waits in `interrupt`, and the error
 * callbacks of the background processes call `raise`.
 */
export class BackgroundErrors {
  /** Rejects with the first error passed to `raise`. Never resolves. */
  readonly #raised: Promise<never>;
  #reject: (reason: Error) => void = () => {};

  constructor() {
    this.#raised = new Promise<never>((_resolve, reject) => {
      this.#reject = reject;
    });
    // Prevent an unhandled rejection if `raise` is called before any `interrupt`.
    this.#raised.catch(() => {});
  }

  raise(reason: Error): void {
    this.#reject(reason);
  }

  /** Settles as `work` does, or rejects as soon as an error is raised. */
  interrupt<T>(work: Promise<T>): Promise<T> {
    return Promise.race([work, this.#raised]);
  }
}
