/**
 * All that the checks tolerate. Each row quotes the sentence that tells users, in
 * docs/start/guarantees.md or among the known gaps of docs/reference/corner-cases.md. excuses.test.ts looks for it there.
 */

export const EXCUSES = {
  'interrupted write':
    'A write can time out or fail during a fault, and for two seconds afterwards, while its client reconnects.',
  'slow disk or link': 'A write can time out behind a slow disk or a slow link.',
  'too few copies': 'A durable write is refused while the cluster has fewer regions or copies than it asks for.',
  full: 'all regions refuse writes that need memory, and suspend totals',
  'given up': 'A node that runs short stops waiting for an evicted server, whose return can then lose or repeat data.',
  'unsaved write': 'A loss of power loses the writes that no other node has, and that are not on the disk yet',
  'failed disk': "While a disk hangs or has failed, its node answers from memory, and confirms no durable: 'disk'.",
  'lost machine': 'A machine that is gone for good, or has lost its data, needs an operator.',
  'wrong clock': 'A clock that is wrong by seconds shows in status until you correct it.',
  'failed leave': 'A leave that has failed shows in status for ten minutes.',
  'partition without a copy': 'A key is unavailable while its region has no working copy of its partition.',
  'forgotten id': 'A duplicate counts again once its id is forgotten.',
  'used duplicate': 'Followers can get a duplicate, and a duplicate deposit can be spent, before it is undone.',
  diverged: 'An evicted node that alone has the last writes of a crashed one may need a reset.',
  'evicted writes': 'A settled read does not wait for the writes of an evicted node.',
  'evicted voters': 'If you evict a majority of the voters while they run, a condition can have two winners.',
  'missing index': 'A node accepts duplicates while it lacks a unique index.',
  take: 'A take can lose or repeat its amount in a crash, a failover or a timeout.',
  'short grace': 'A share ends if its client takes longer than the grace period to reach another node.',
  'lapsed lease': 'Members end if the node that gets a renewal has seen their lease lapse.',
  'frozen rights': 'After a crash or a failed disk, the rights that lost writes may have used stay frozen.',
  'erased use': 'Rights can be used twice if crashes erase every record of a use.',
  'second primary':
    'A crash of the primary, or a network partition within its region, can give out a job, lock or ID twice.',
} as const;

export type Excuse = keyof typeof EXCUSES;
/** What each excuse has applied to in one world. */
export type Excused = Map<Excuse, Set<string>>;
export type ExcuseCounts = Map<Excuse, { worlds: number; subjects: number }>;

/**
 * Returns `applies`, and notes the use. Call it only where a check would otherwise fail.
 * @param subject names the single write, call, key or report that is excused
 */
export function excuse(
  world: { readonly excused: Excused; say(text: string): void },
  name: Excuse,
  subject: string,
  applies = true,
): boolean {
  if (!applies || world.excused.get(name)?.has(subject) === true) return applies;
  world.excused.getOrInsert(name, new Set()).add(subject);
  world.say(`EXCUSE ${name}: ${subject}`);
  return true;
}

export function countsOf(excused: Excused): ExcuseCounts {
  return new Map(excused.entries().map(([name, { size }]) => [name, { worlds: 1, subjects: size }]));
}

export function addCounts(into: ExcuseCounts, from: ExcuseCounts): void {
  for (const [name, { worlds, subjects }] of from) {
    const sum = into.getOrInsert(name, { worlds: 0, subjects: 0 });
    sum.worlds += worlds;
    sum.subjects += subjects;
  }
}

export function describeExcuses(counts: ExcuseCounts): string {
  const names = Object.keys(EXCUSES) as Excuse[];
  const used = counts.entries().map(([name, { worlds, subjects }]) => `${name} ${subjects} in ${worlds}`);
  const unused = names.filter((name) => !counts.has(name));
  return `excused (how many, in how many worlds): ${[...used].join(', ') || 'nothing'}; never: ${unused.join(', ') || 'none'}`;
}
