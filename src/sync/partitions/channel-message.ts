/**
 * CHANNELS: the messages of all partitions that two nodes have in common, over their one link (channels.ts). After its
 * kind, the message has any number of items:
 *
 *   OPEN    channel, partition   opens a channel. Only the node with the lower name sends it
 *   KNOCK   partition            asks that node to open one
 *   DATA    channel, bytes       a message from one copy of a partition to the other
 *   CLOSE   channel
 *   BEAT    wall clock           repeats the last heartbeat of every channel, with this time
 *   SAVE    request, partition, session token    asks a serving copy to save these writes
 *   SAVED   request
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_PEER_MESSAGE_BYTES } from '../../base/limits.js';

export type ChannelItem =
  | { readonly kind: 'open'; readonly channel: number; readonly partition: number }
  | { readonly kind: 'knock'; readonly partition: number }
  | { readonly kind: 'data'; readonly channel: number; readonly bytes: Uint8Array }
  | { readonly kind: 'close'; readonly channel: number }
  | { readonly kind: 'beat'; readonly wall: number }
  | { readonly kind: 'save'; readonly request: number; readonly partition: number; readonly token: string }
  | { readonly kind: 'saved'; readonly request: number };

/** The first byte of an item is its index here. */
const KINDS: readonly ChannelItem['kind'][] = ['data', 'open', 'knock', 'close', 'beat', 'save', 'saved'];

/** A sender ends a message at this many items, and a receiver refuses more. */
export const MAX_ITEMS = 1024;

export function writeItem(w: Writer, item: ChannelItem): void {
  w.byte(KINDS.indexOf(item.kind));
  if ('channel' in item) w.uint(item.channel);
  if ('request' in item) w.uint(item.request);
  if ('partition' in item) w.uint(item.partition);
  if (item.kind === 'data') w.bytes(item.bytes);
  else if (item.kind === 'beat') w.uint(item.wall);
  else if (item.kind === 'save') w.string(item.token);
}

/** Reads the rest of a CHANNELS message. Errors: MALFORMED_MESSAGE. */
export function readItems(r: Reader): ChannelItem[] {
  const items: ChannelItem[] = [];
  while (!r.done && items.length < MAX_ITEMS) items.push(readItem(r));
  if (!r.done) throw new MerganserError('MALFORMED_MESSAGE', `a message has more than ${MAX_ITEMS} items`);
  return items;
}

function readItem(r: Reader): ChannelItem {
  const kind = KINDS[r.byte()];
  switch (kind) {
    case 'data':
      return { kind, channel: r.uint(), bytes: r.view(MAX_PEER_MESSAGE_BYTES) };
    case 'open':
      return { kind, channel: r.uint(), partition: r.uint() };
    case 'knock':
      return { kind, partition: r.uint() };
    case 'close':
      return { kind, channel: r.uint() };
    case 'beat':
      return { kind, wall: r.uint() };
    case 'save':
      return { kind, request: r.uint(), partition: r.uint(), token: r.string(MAX_PEER_MESSAGE_BYTES) };
    case 'saved':
      return { kind, request: r.uint() };
    default:
      throw new MerganserError('MALFORMED_MESSAGE', 'a message of a partition has an unknown kind');
  }
}
