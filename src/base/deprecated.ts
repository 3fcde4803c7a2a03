/** Shared by the modules named deprecated.ts, which keep programs of the first release working. */

/** Present names by their former ones. */
type Renamings = Readonly<Record<string, string>>;

/** For an object of the user: returns it, or if it has former names, a copy that also has the present ones. */
export function withPresentNames<T extends object>(given: object, names: Renamings): T {
  const missing = Object.entries(names).filter(([former, present]) => former in given && !(present in given));
  if (missing.length === 0) return given as T;
  const added = Object.fromEntries(
    missing.map(([former, present]) => [present, Reflect.get(given, former) as unknown]),
  );
  return withMembers(given, added) as T;
}

/** Like a spread, but an instance of a class keeps its methods. */
export function withMembers<T extends object, Added extends object>(
  given: T,
  added: Added,
): Omit<T, keyof Added> & Added {
  return Object.setPrototypeOf({ ...given, ...added }, Reflect.getPrototypeOf(given)) as T & Added;
}

/** For an object of ours: adds the former names. They are not enumerable, so a loop meets each member once. */
export function addFormerNames<T extends object, const Names extends Readonly<Record<string, keyof T>>>(
  object: T,
  names: Names,
): T & { readonly [Former in keyof Names]: T[Names[Former]] } {
  for (const [former, present] of Object.entries<keyof T>(names))
    Object.defineProperty(object, former, { get: () => object[present] });
  return object as never;
}

/** Drops the index that `list.forEach(set.add, set)` passes in the place of the options. */
export function withoutIndex<Options>(options: Options): Options | undefined {
  return typeof options === 'number' ? undefined : options;
}

/** Drops the name that `process.on('SIGTERM', node.close.bind(node))` passes in the place of the options. */
export function withoutSignal<Options>(options: Options): Options | undefined {
  return typeof options === 'string' && options.startsWith('SIG') ? undefined : options;
}
