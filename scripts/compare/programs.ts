/**
 * Draws programs from the forms of operations.ts. A step is a line of JavaScript, so a program is its own story.
 *
 * Faults need operations to meet. So most steps use a recent key again, and each program has favourites: a few kinds of
 * keys and of steps that it draws more often. No program excludes any.
 */
import { hashText } from '../../src/base/hash.js';
import { Random } from '../../src/testing/random.js';
import { ANY_KIND, CHOICES, CONDITIONS, EVENTS, FOLDERS, KINDS, LOOK, TRANSACTIONS } from './operations.js';

export interface Step {
  readonly id: number;
  /** Its date, from START. It stays the same while the program shrinks, so keys still expire between the same steps. */
  readonly second: number;
  readonly code: string;
  /** Otherwise the next step follows before any other region has heard of this one. */
  readonly isAwaited: boolean;
  /** The forms of its calls. An event has none. */
  readonly forms: readonly string[];
}

export interface Program {
  readonly regions: readonly string[];
  /** Whether each node has a data folder, from which it restarts. */
  readonly hasDisks: boolean;
  readonly steps: readonly Step[];
  /** The date at which the data is read. */
  readonly end: number;
}

interface Key {
  readonly folder: string;
  readonly kind: string;
}

export const REGIONS = ['us', 'eu', 'ap'];
/** Each begins in the region with the same index. */
export const CLIENTS = ['ann', 'bob', 'eve'];
const STEPS = { min: 30, max: 100 };
export const STEP_SECONDS = 2;
const PAUSE_SECONDS = [6, 6, 20, 60, 700];
const CONTESTED = Object.keys(KINDS).filter((kind) => KINDS[kind]!.contested !== undefined);
const RECENT_KEYS = 3;
/** In one of this many programs, different writes share an id of one letter. In the others, an id names one call. */
const PROGRAMS_PER_REUSE = 10;

/** How often each sort of step is drawn, unless it is a favourite. */
const WEIGHTS = {
  sdk: 32,
  transaction: 8,
  redis: 8,
  http: 4,
  burst: 3,
  again: 4,
  lostAnswer: 2,
  condition: 2,
  race: 3,
  cut: 12,
  heal: 9,
  kill: 3,
  loseDisk: 1,
  reboot: 1,
  restart: 6,
  failover: 7,
  time: 4,
  idle: 1,
};
type Sort = keyof typeof WEIGHTS;

export function programOf(seed: number): Program {
  return new Author(Random.seeded(seed), seed % PROGRAMS_PER_REUSE === 0).write();
}

export function linesOf({ steps }: Program): string[] {
  return steps.map(({ code, isAwaited }) => (isAwaited ? `await ${code}` : code));
}

class Author {
  readonly #random: Random;
  readonly #regions: readonly string[];
  readonly #hasDisks: boolean;
  readonly #sorts: readonly Sort[];
  readonly #kinds: readonly string[];
  readonly #percent: { readonly expiry: number; readonly id: number; readonly unawaited: number };
  readonly #steps: Step[] = [];
  readonly #recent: Key[] = [];
  /** The events that nothing has undone yet. */
  readonly #faults = new Set<string>();
  readonly #places = new Map<string, string>();
  #second = 0;
  #client = 'ann';
  /** Those of the step that is being drawn. */
  readonly #forms: string[] = [];
  readonly #reusesIds: boolean;

  constructor(random: Random, reusesIds: boolean) {
    this.#random = random;
    this.#reusesIds = reusesIds;
    this.#regions = REGIONS.slice(0, random.pick([2, 2, 3]));
    this.#hasDisks = random.chance(60);
    this.#sorts = (Object.keys(WEIGHTS) as Sort[]).flatMap((sort) =>
      Array<Sort>(WEIGHTS[sort] * random.pick([1, 1, 1, 2, 3])).fill(sort),
    );
    // Most applications use the types at the end, so these are favourites more often.
    const favourites = [
      ...Object.keys(KINDS),
      'register',
      'map',
      'collection',
      'counter',
      'bounded',
      'bounded',
      'users',
      'jobs',
    ];
    this.#kinds = [...Object.keys(KINDS), ...[1, 2].flatMap(() => Array<string>(12).fill(random.pick(favourites)))];
    this.#percent = {
      expiry: random.pick([20, 40, 50]),
      id: random.pick([5, 20, 50]),
      unawaited: random.pick([5, 30]),
    };
  }

  write(): Program {
    const length = this.#random.between(STEPS.min, STEPS.max);
    while (this.#steps.length < length) {
      if (this.#random.chance(60)) this.#client = this.#anyClient();
      this.#addSteps(this.#random.pick(this.#sorts));
    }
    return {
      regions: this.#regions,
      hasDisks: this.#hasDisks,
      steps: this.#steps.slice(0, length),
      end: this.#second + STEP_SECONDS,
    };
  }

  #addSteps(sort: Sort): void {
    const random = this.#random;
    const isAwaited = !random.chance(this.#percent.unawaited);
    // A failover matters most between two writes of its client.
    if (sort === 'failover') {
      this.#addSteps('sdk');
      this.#addEvent(sort);
      this.#addSteps('sdk');
    } else if (sort in EVENTS) this.#addEvent(sort as keyof typeof EVENTS);
    else if (sort === 'time') this.#second += random.pick(PAUSE_SECONDS);
    else if (sort === 'race') this.#addRace();
    else if (sort === 'condition') this.#add(this.#conditional(this.#key()), isAwaited);
    else if (sort === 'again') {
      // As when a queue delivers an event twice.
      const { code, forms } = this.#steps.at(-random.between(1, 6)) ?? { code: '', forms: [] };
      if (forms.length > 0) this.#add(code.replace(/^(ann|bob|eve)/, this.#anyClient()), isAwaited, forms);
    } else if (sort === 'lostAnswer') {
      this.#add(`loseAnswers(${this.#client})`, true);
      this.#add(this.#call(random.pick(['sdk', 'sdk', 'transaction']), this.#key()), false);
      this.#add(this.#fill(random.pick(EVENTS.failover)), true);
    } else if (sort === 'burst') {
      // The same call for the key in each folder. The further keys of a transaction are thus shared.
      // Only debits wait for other regions, so the order of calls matters most beside them.
      const key = random.chance(40) ? { folder: 'a', kind: 'bounded' } : this.#key();
      const code = this.#call(random.pick(['sdk', 'transaction', 'transaction']), key);
      const forms = this.#forms.splice(0);
      for (const folder of FOLDERS)
        this.#add(code.replace(`'${key.folder}.`, `'${folder}.`), folder === FOLDERS.at(-1), forms);
    } else this.#add(this.#call(sort, this.#key()), isAwaited);
  }

  /** All clients want the same thing. Unless they contend at once, a fault may fall between two of them. */
  #addRace(): void {
    const random = this.#random;
    const key = random.chance(40) ? { folder: 'a', kind: random.pick(CONTESTED) } : this.#key();
    const isContested = CONTESTED.includes(key.kind) && random.chance(75);
    // Without a majority, nobody wins.
    if (random.chance(60)) for (const event of ['heal', 'restart'] as const) this.#addEvent(event);
    const first = random.below(this.#regions.length);
    const clients = this.#regions.map((_, i, { length }) => CLIENTS[(first + i) % length]!);
    for (const client of isContested ? clients.slice(1) : clients) {
      this.#client = client;
      if (isContested) this.#add(`${client}.${this.#draw(KINDS[key.kind]!.sdk.slice(0, 1), key)}`, true);
      else this.#add(this.#draw([LOOK], key), true);
    }
    const isAtOnce = random.chance(50);
    for (const client of clients) {
      this.#client = client;
      if (!isAtOnce && random.chance(30)) this.#addEvent(random.pick(['cut', 'heal', 'kill', 'restart', 'reboot']));
      const code = isContested ? `${client}.${this.#draw(KINDS[key.kind]!.contested!, key)}` : this.#conditional(key);
      this.#add(code, !isAtOnce || client === clients.at(-1));
    }
  }

  #conditional(key: Key): string {
    const { http } = KINDS[key.kind]!;
    if (http === undefined || this.#random.chance(75)) return `${this.#client}.${this.#draw(CONDITIONS, key)}`;
    const region = this.#random.pick(this.#regions);
    return `http('${region}', '${this.#draw(http.slice(0, 1), key)}'${this.#fill('$if', key)})`;
  }

  #addEvent(event: keyof typeof EVENTS): void {
    const fault = { heal: 'cut', restart: 'kill' }[event as string];
    if (fault !== undefined && !this.#faults.delete(fault)) return;
    if (event === 'cut' && this.#faults.has(event) && (this.#regions.length === 2 || this.#random.chance(70))) return;
    if (event === 'idle' && this.#random.chance(70)) return;
    if ((event === 'loseDisk' || event === 'reboot') && !this.#hasDisks) return;
    this.#faults.add(event === 'loseDisk' ? 'kill' : event);
    this.#add(this.#fill(this.#random.pick(EVENTS[event])).replace(/('\w+'), \1/, '$1'), true);
  }

  #add(drawn: string, isAwaited: boolean, forms: readonly string[] = this.#forms.splice(0)): void {
    const suffix = this.#reusesIds ? '' : hashText(drawn.replace(/^\w+(\('\w+')?/, '')).toString(36);
    const code = drawn.replace(/(?<=id: '|MG\.ONCE )\w\b/, (letter) => letter + suffix);
    this.#steps.push({ id: this.#steps.length + 1, second: this.#second, code, isAwaited, forms });
    if (isAwaited) this.#second += STEP_SECONDS;
  }

  /** Usually another region than the client's last one. */
  #move(): string {
    const from = this.#places.get(this.#client) ?? REGIONS[CLIENTS.indexOf(this.#client)];
    const to = this.#random.pick(this.#regions.filter((region) => region !== from || this.#random.chance(20)));
    this.#places.set(this.#client, to);
    return to;
  }

  #anyClient(): string {
    return this.#random.pick(CLIENTS.slice(0, this.#regions.length));
  }

  #key(): Key {
    const random = this.#random;
    const recent = this.#recent;
    if (recent.length > 0 && random.chance(85)) return random.chance(75) ? recent[0]! : random.pick(recent);
    const key = { folder: random.pick(['a', 'a', ...FOLDERS]), kind: random.pick(this.#kinds) };
    recent.unshift(key);
    recent.splice(RECENT_KEYS);
    return key;
  }

  #call(sort: Sort, key: Key): string {
    const random = this.#random;
    // If its type has no such form, the key would only be deleted or expired.
    const own = KINDS[key.kind]![sort === 'redis' || sort === 'http' ? sort : 'sdk'] ?? [];
    if (sort !== 'sdk' && own.length === 0 && random.chance(75)) return this.#call('sdk', key);
    if (sort === 'transaction') return `${this.#client}.${this.#fill(random.pick(TRANSACTIONS), key)}`;
    if (sort === 'redis') {
      const commands = Array.from({ length: random.pick([1, 1, 1, 2]) }, () => this.#write(['redis'], key));
      const once = random.chance(this.#percent.id / 2) ? [this.#fill('MG.ONCE $id')] : [];
      const all = commands.length + once.length > 1 ? ['MULTI', ...once, ...commands, 'EXEC'] : commands;
      return `redis('${random.pick(this.#regions)}', '${all.join('; ')}')`;
    }
    if (sort !== 'http') return `${this.#client}.${this.#write(['sdk', 'alone', 'contested'], key)}`;
    const id = random.chance(this.#percent.id) ? this.#fill(", { id: '$id' }") : '';
    return `http('${random.pick(this.#regions)}', '${this.#write(['http'], key)}'${id})`;
  }

  #write(
    lists: readonly ('sdk' | 'alone' | 'contested' | 'redis' | 'http')[],
    key: Key,
    isInTransaction = false,
  ): string {
    const random = this.#random;
    // Sometimes a key meets the methods of another type.
    const kind = KINDS[random.chance(2) ? random.pick(this.#kinds) : key.kind]!;
    const own = lists.flatMap((list) => kind[list] ?? []);
    const forms = own.length === 0 || random.chance(22) ? lists.flatMap((list) => ANY_KIND[list] ?? []) : own;
    return this.#draw(forms, key, isInTransaction);
  }

  #draw(forms: readonly string[], key: Key, isInTransaction = false): string {
    // The first form of a list is its usual write.
    const form = this.#random.chance(35) ? forms[0]! : this.#random.pick(forms);
    this.#forms.push(form);
    return this.#fill(form, key, isInTransaction);
  }

  #fill(form: string, key?: Key, isInTransaction = false): string {
    const random = this.#random;
    const sometimes = (percent: number, option: string): string[] => (random.chance(percent) ? [option] : []);
    const expiry = (): string[] => sometimes(this.#percent.expiry, '$expiry');
    const once = (): string[] =>
      isInTransaction ? [] : [...sometimes(this.#percent.id, "id: '$id'"), ...sometimes(2, 'durable: 1')];
    const rights = (): string[] =>
      isInTransaction ? [] : [...sometimes(70, 'timeoutMs: 400'), ...sometimes(30, 'failFast: true')];
    const options = (all: readonly string[]): string => (all.length === 0 ? '' : this.#fill(`, { ${all.join(', ')} }`));
    const parts: Readonly<Record<string, () => string>> = {
      key: () => `${key!.folder}.${KINDS[key!.kind]!.name ?? key!.kind}`,
      folder: () => key!.folder,
      who: () => this.#client,
      elsewhere: () => this.#move(),
      region: () => random.pick(this.#regions),
      options: () => options([...expiry(), ...once()]),
      once: () => options(once()),
      debit: () => options([...sometimes(this.#percent.expiry / 4, '$expiry'), ...once(), ...rights()]),
      whole: () => options([...once(), ...rights()]),
      unique: () => (isInTransaction ? '' : ', UNIQUE'),
      if: () => `, { if: seen(${this.#client}, '${parts['key']!()}') }`,
      own: () => this.#write(['sdk'], key!, true),
      write: () =>
        this.#write(['sdk'], random.chance(50) ? this.#key() : { folder: 'a', kind: random.pick(this.#kinds) }, true),
    };
    return form
      .replaceAll(/<([^<>]*)>/g, (_, choices: string) => random.pick(choices.split('|')))
      .replaceAll(/\$([a-z]+)_?/g, (_, name: string) => parts[name]?.() ?? this.#fill(random.pick(CHOICES[name]!)))
      .replaceAll('(, ', '(');
  }
}
