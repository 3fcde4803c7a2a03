/** Reads with `?settled`, which wait for the writes of all regions and for the undoing of their duplicates. */
import { MerganserError } from '../../../base/error.js';
import { typeOf } from '../../../protocol/methods.js';
import { whenSettled } from '../../cluster/settled.js';
import type { Fresh, WaitOptions } from '../../cluster/waits.js';
import type { Service } from '../../service/service.js';
import type { UrlRead } from './recent-reads.js';

interface Host {
  readonly service: Pick<Service, 'store' | 'waits'>;
  fresh(options: WaitOptions): Promise<Fresh>;
}

/** Errors: BAD_ARGUMENT, and those of `whenSettled`. @param wantsEvents whether the header Accept asks for a stream */
export async function settle(host: Host, read: UrlRead, wantsEvents: boolean, signal: AbortSignal): Promise<Fresh> {
  if (read.isLive || wantsEvents)
    throw new MerganserError('BAD_ARGUMENT', 'only a single read can be settled; leave out settled or watch');
  const { target, operation } = read.command;
  const type = typeOf(operation.code);
  const key = type === 'counter' || type === 'window' ? target.key : undefined;
  const { store, waits } = host.service;
  await whenSettled({ fresh: (options) => host.fresh(options), waits, stores: () => [store], key }, { signal });
  return { unreachable: [] };
}
