/** Reads the values of keys as text, for the web console. `brief` formats any value as one short line. */
import type { Database, Member } from '../../client/index.js';
import { type BuiltIn, SCHEMA, TYPE_NAMES } from '../../crdt/schema.js';
import { brief, count as formatNumber } from '../format.js';

/** The largest number of elements that is read. Of larger sets and maps, only the size is shown. */
const MAX_ELEMENTS = 1_000;

type Read<T> = (db: Database, key: string, scale: number) => Promise<T>;

/**
 * For each type, a function that reads a key and formats its value on one line. Every type starts with `defaultReader`,
 * and the entries below override it.
 */
const LINE_READERS: Readonly<Record<string, Read<string>>> = {
  ...Object.fromEntries(TYPE_NAMES.map((type) => [type, defaultReader(type)])),
  counter: async (db, key, scale) => formatNumber(await db.counter(key, { scale }).value()),
  register: async (db, key) => brief(await db.register(key).get()),
  set: (db, key) =>
    unlessLarge(db.set(key).size(), async () => {
      const elements = await db.set(key).values();
      return previewOf(elements.length, elements.slice(0, 20));
    }),
  map: (db, key) => unlessLarge(db.map(key).size(), async () => brief(await db.map(key).value())),
  sorted: async (db, key) =>
    previewOf(
      await db.sorted(key).size(),
      (await db.sorted(key).top(5)).map(({ member, score }) => `${member} ${score}`),
    ),
  bounded: async (db, key) => boundedText(await db.bounded(key).value(), await readAvailable(db, key)),
  gauge: async (db, key) => formatNumber(await db.gauge(key).value()),
  presence: async (db, key) =>
    presenceText(await db.presence(key).members({ limit: 5 }), await db.presence(key).count()),
  flag: async (db, key) => ((await db.flag(key).enabled()) ? 'on' : 'off'),
  list: async (db, key) =>
    previewOf(
      await db.list(key).size(),
      (await db.list(key).range(0, 5)).map(({ value }) => value),
    ),
  stream: async (db, key) =>
    previewOf(
      await db.stream(key).size(),
      (await db.stream(key).last(3)).map(({ value }) => value),
    ),
  log: async (db, key) => joinOnOneLine((await db.log(key).last(3)).map(({ value }) => value)),
  unique: async (db, key) => `about ${formatNumber(await db.unique(key).count())} distinct elements`,
  quantiles: async (db, key) => quantilesText(await db.quantiles(key).quantiles([0.5, 0.99])),
  top: async (db, key) => joinOnOneLine((await db.top(key).largest(3)).map(({ item, count: n }) => `${item}: ${n}`)),
  window: async (db, key, scale) =>
    `${formatNumber(await db.window(key, { scale }).sum(0, Number.MAX_SAFE_INTEGER))} in all buckets`,
  doc: async (db, key) => brief(await db.doc(key).json()),
};

/** The type of a key and its value on one line, or placeholders for what cannot be read. */
export async function readLine(db: Database, key: string): Promise<readonly [type: string, value: string]> {
  const { type = '', scale = 0 } = (await db.settings(key).catch(() => undefined)) ?? {};
  return [type, (await LINE_READERS[type]?.(db, key, scale).catch(() => undefined)) ?? '—'];
}

function joinOnOneLine(values: readonly unknown[]): string {
  return values.length === 0 ? '(empty)' : brief(values.map(brief).join(', '));
}

/** Shows some of the elements of a key. If it has more, the line begins with their number. */
function previewOf(size: number, shown: readonly unknown[]): string {
  return size > shown.length
    ? `${formatNumber(size)} elements: ${joinOnOneLine([...shown, '…'])}`
    : joinOnOneLine(shown);
}

/** Returns a reader that calls the type's main read method: the one that `SCHEMA` names for `subscribe`. */
function defaultReader(type: BuiltIn): Read<string> {
  return async (db, key) => brief(await db.open(type, key)[SCHEMA[type].live.subscribe]?.());
}

/** Reads the elements of a key only if there are few, because the page does so every second. */
async function unlessLarge<T>(size: Promise<number>, read: () => Promise<T>): Promise<T | string> {
  const n = await size;
  return n > MAX_ELEMENTS ? `${formatNumber(n)} elements` : read();
}

function presenceText(members: readonly Member[], all: number): string {
  return all === 0
    ? '(empty)'
    : `${formatNumber(all)}: ${members.map(({ member }) => member).join(', ')}${all > members.length ? ', …' : ''}`;
}

/** The value, and how far this region can decrease and increase it now. */
function boundedText(value: number, [down, up]: readonly [number, number]): string {
  // If the counter has no bound in a direction, the available amount is MAX_SAFE_INTEGER. Omit that direction.
  const rights = [
    down < Number.MAX_SAFE_INTEGER && `${formatNumber(down)} less`,
    up < Number.MAX_SAFE_INTEGER && `${formatNumber(up)} more`,
  ];
  return `${formatNumber(value)}; here ${rights.filter((part) => part !== false).join(' or ')}`;
}

async function readAvailable(db: Database, key: string): Promise<readonly [number, number]> {
  return Promise.all([db.bounded(key).available(), db.bounded(key).availableUp()]);
}

function quantilesText([median, p99]: readonly number[] = []): string {
  return median === undefined || p99 === undefined ? '(empty)' : `median ${brief(median)}, 99 % below ${brief(p99)}`;
}
