/**
 * A *contract* is a conformance test suite for the implementations of an interface, and a *clause* is one of its tests.
 * Contracts work with any test framework:
 *
 *   for (const { law, check } of backingContract(open)) it(law, check);
 */
export interface Clause {
  /** The requirement, as a sentence. */
  readonly law: string;
  /** Runs the test. Rejects with `LawBroken` if the requirement is violated; errors of the implementation propagate. */
  readonly check: () => Promise<void>;
}

/** A resource that must be released after the check. */
interface Disposable {
  dispose(): Promise<void>;
}

/** Creates a clause that makes a new resource, runs `check` with it, and always disposes of it afterwards. */
export function clause<T extends Disposable>(
  law: string,
  make: () => Promise<T>,
  check: (resource: T) => Promise<void>,
): Clause {
  return {
    law,
    check: async () => {
      const resource = await make();
      try {
        await check(resource);
      } finally {
        await resource.dispose();
      }
    },
  };
}
