/** Chooses what the board of a prefix shows: single keys, and folders of many keys as their totals. */
import type { Database, KeySettings } from '../../client/index.js';

/** A folder has the type `folder`. */
export interface Item extends KeySettings {
  /** A key, or the prefix of a folder. */
  readonly name: string;
}

export interface Layout {
  readonly items: readonly Item[];
  /** The windows among the keys, and among the first keys of each folder. */
  readonly windows: readonly KeySettings[];
  /** Whether the prefix has more keys and folders than a board shows. */
  readonly isCrowded: boolean;
}

const MAX_CHILDREN = 32;
const MAX_KEYS = 64;
/** A folder with more keys becomes a total. */
const MAX_FOLDER_KEYS = 6;
const ADDED_TYPES: readonly string[] = [
  'counter',
  'gauge',
  'bounded',
  'peak',
  'unique',
  'register',
  'set',
  'sorted',
  'presence',
  'window',
];

export class BoardLayout {
  readonly #db: Database;
  readonly #prefix: string;
  #shown: readonly Item[] = [];

  constructor(db: Database, prefix: string) {
    this.#db = db;
    this.#prefix = prefix;
  }

  async read(): Promise<Layout> {
    const { keys, folders, samples, isCrowded } = await this.#children();
    const [found, sampled] = await Promise.all([this.#describe(keys), this.#describe(samples)]);
    const windows = [...found, ...sampled].filter(({ type }) => type === 'window');
    // An idle gauge and an empty presence do not exist, but their tiles and folders must not come and go.
    const idle = this.#shown.filter(
      ({ name, type }) =>
        ['gauge', 'presence', 'folder'].includes(type) &&
        !found.some((item) => item.name === name) &&
        !folders.some((folder) => name.startsWith(folder)),
    );
    this.#shown = [...folders.map((name) => ({ name, type: 'folder' })), ...[...found, ...idle].slice(0, MAX_KEYS)];
    const items = this.#shown.filter(({ type }) => !isCrowded || !ADDED_TYPES.includes(type));
    return { items: items.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true })), windows, isCrowded };
  }

  /** A skip scan, so a folder costs one request however many keys it has. */
  async #children(): Promise<{ keys: string[]; folders: string[]; samples: string[]; isCrowded: boolean }> {
    const prefix = this.#prefix;
    const [keys, folders, samples]: [string[], string[], string[]] = [[], [], []];
    for (let [after, children] = ['', 0]; children <= MAX_CHILDREN; children++) {
      const page = await this.#db.keys(prefix, { after, limit: MAX_FOLDER_KEYS + 1 });
      const [first] = page;
      if (first === undefined) return { keys, folders, samples, isCrowded: false };
      // The board of `shop` is that of `shop/`, and not one folder.
      const [rest] = /^.[^/:]*[/:]/s.exec(first.slice(prefix.length)) ?? [];
      const folder = rest === undefined ? undefined : prefix + rest;
      const inside = folder === undefined ? [first] : page.filter((key) => key.startsWith(folder));
      const isLarge = inside.length > MAX_FOLDER_KEYS || keys.length + inside.length > MAX_KEYS - MAX_CHILDREN;
      if (
        folder !== undefined &&
        (isLarge || this.#shown.some(({ name, type }) => type === 'folder' && name === folder))
      ) {
        folders.push(folder);
        samples.push(...inside);
      } else keys.push(...inside);
      after = folder === undefined ? first : `${folder}\u{10ffff}`;
    }
    return { keys, folders: [prefix], samples, isCrowded: true };
  }

  /** Omits the keys that have vanished since the listing. */
  async #describe(names: readonly string[]): Promise<Item[]> {
    const all = await Promise.all(names.map((name) => this.#db.settings(name)));
    return all.flatMap((settings, i) => (settings === undefined ? [] : { ...settings, name: names[i] as string }));
  }
}
