/** The head of the page: the region, and the figures of its node. */
import { type ReactNode, useEffect } from 'react';
import { formatBytes, formatSeconds } from '../../base/units.js';
import { count } from '../format.js';
import { hueOf } from '../hue.js';
import type { Status } from '../status.js';

export function Head({ status }: { readonly status: Status | undefined }): ReactNode {
  const region = status?.region;
  useEffect(() => {
    if (region === undefined) return;
    document.title = `${region} · Merganser`;
    document.documentElement.dataset['hue'] = region;
    document.documentElement.style.setProperty('--hue', String(hueOf(region)));
  }, [region]);
  return (
    <header>
      <img src={new URL('../icon.svg', import.meta.url).href} alt="" width={40} height={40} />
      <div>
        <p className="brand">Merganser node in region</p>
        <h1>{region ?? '…'}</h1>
        {/* The browser tests read the incarnation, to notice that the node has restarted. */}
        <p className="facts" data-incarnation={status?.incarnation}>
          {status && factsOf(status).map((fact, at) => <span key={at}>{fact}</span>)}
        </p>
      </div>
    </header>
  );
}

function factsOf({ node, cluster, uptimeSeconds, keys, expiringKeys, memory, partitions, redis }: Status): string[] {
  return [
    `node ${node}`,
    `cluster ${cluster}`,
    `up ${formatSeconds(uptimeSeconds)}`,
    `${count(keys)} ${keys === 1 ? 'key' : 'keys'}${partitions === undefined ? '' : ' at this node'}`,
    ...(expiringKeys > 0 ? [`${count(expiringKeys)} of them expire`] : []),
    `${formatBytes(memory.usedBytes)} of ${formatBytes(memory.limitBytes)} memory`,
    ...largestMemoryUses(memory),
    ...cacheFacts(memory),
    ...(redis?.primary === undefined ? [] : [`Redis primary ${redis.primary}`]),
    ...(redis?.primaryRegion === undefined ? [] : [`primary region ${redis.primaryRegion}`]),
  ];
}

/** Describes each use of memory, such as values or clients, that takes a tenth of the RSS or more. Largest first. */
function largestMemoryUses({ parts, rssBytes }: Status['memory']): string[] {
  const large = Object.entries(parts).filter(([purpose, size]) => purpose !== 'other' && size >= rssBytes / 10);
  return large.sort(([, a], [, b]) => b - a).map(([purpose, size]) => `${purpose} ${formatBytes(size)}`);
}

/** Describes the keys that serve as caches: their memory, their hit rate and the number of evictions. */
function cacheFacts({ caches, rssBytes }: Status['memory']): string[] {
  if (caches === undefined) return [];
  const { evicted, hits, misses } = caches;
  const reads = hits + misses;
  return [
    `caches ${formatBytes(caches.bytes)} (${Math.round((100 * caches.bytes) / rssBytes)} %)`,
    ...(reads > 0 ? [`${Math.round((100 * hits) / reads)} % hits`] : []),
    ...(evicted > 0 ? [`${count(evicted)} evicted`] : []),
  ];
}
