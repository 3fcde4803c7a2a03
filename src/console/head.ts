/** The head of the page: the region, and the figures of its node. */
import { setAttributes, h, setText } from './dom.js';
import { bytes, count, duration } from './format.js';
import { colour } from './hue.js';
import type { Status } from './status.js';

export class Head {
  readonly element: HTMLElement;
  readonly #region: HTMLElement = h('h1', {}, '…');
  readonly #facts: HTMLElement = h('p', { class: 'facts' });

  constructor() {
    const logo = h('img', { src: new URL('./icon.svg', import.meta.url).href, alt: '', width: 40, height: 40 });
    const brand = h('p', { class: 'brand' }, 'Merganser node in region');
    this.element = h('header', {}, logo, h('div', {}, brand, this.#region, this.#facts));
  }

  show({
    node,
    region,
    cluster,
    incarnation,
    uptimeSeconds,
    keys,
    expiringKeys,
    memory,
    partitions,
    redis,
  }: Status): void {
    setText(this.#region, region);
    document.title = `${region} · Merganser`;
    colour(document.documentElement, region);
    const facts = [
      `node ${node}`,
      `cluster ${cluster}`,
      `up ${duration(uptimeSeconds)}`,
      `${count(keys)} ${keys === 1 ? 'key' : 'keys'}${partitions === undefined ? '' : ' at this node'}`,
      ...(expiringKeys > 0 ? [`${count(expiringKeys)} of them expire`] : []),
      `${bytes(memory.usedBytes)} of ${bytes(memory.limitBytes)} memory`,
      ...largestMemoryUses(memory),
      ...cacheFacts(memory),
      ...(redis?.primary === undefined ? [] : [`Redis primary ${redis.primary}`]),
      ...(redis?.primaryRegion === undefined ? [] : [`primary region ${redis.primaryRegion}`]),
    ];
    // Read by the browser tests, to notice that the node has restarted.
    setAttributes(this.#facts, { 'data-incarnation': incarnation });
    this.#facts.replaceChildren(...facts.map((fact) => h('span', {}, fact)));
  }
}

/** Describes each use of memory, such as values or clients, that takes a tenth of the RSS or more. Largest first. */
function largestMemoryUses({ parts, rssBytes }: Status['memory']): string[] {
  const large = Object.entries(parts).filter(([purpose, size]) => purpose !== 'other' && size >= rssBytes / 10);
  return large.sort(([, a], [, b]) => b - a).map(([purpose, size]) => `${purpose} ${bytes(size)}`);
}

/** Describes the keys that serve as caches: their memory, their hit rate and the number of evictions. */
function cacheFacts({ caches, rssBytes }: Status['memory']): string[] {
  if (caches === undefined) return [];
  const { evicted, hits, misses } = caches;
  const reads = hits + misses;
  return [
    `caches ${bytes(caches.bytes)} (${Math.round((100 * caches.bytes) / rssBytes)} %)`,
    ...(reads > 0 ? [`${Math.round((100 * hits) / reads)} % hits`] : []),
    ...(evicted > 0 ? [`${count(evicted)} evicted`] : []),
  ];
}
