/**
 * Contracts: lists of checks for implementations of an interface. They work with any test framework:
 *
 *   for (const { law, check } of transportContract(make)) it(law, check);
 */
export interface Clause {
  /** The requirement, as a sentence. */
  readonly law: string;
  /** Rejects with LawBroken, or with an error of the implementation. */
  readonly check: () => Promise<void>;
}

/** A resource that must be released after the check. */
interface Disposable {
  dispose(): Promise<void>;
}

/** Creates a check that runs on a new resource. */
export function clause<T extends Disposable>(
  law: string,
  make: () => Promise<T>,
  check: (on: T) => Promise<void>,
): Clause {
  return {
    law,
    check: async () => {
      const on = await make();
      try {
        await check(on);
      } finally {
        await on.dispose();
      }
    },
  };
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}
