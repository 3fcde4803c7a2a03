/**
 * The channels of Sentinel's events. Only nodes publish there, and only addresses, so every client may subscribe.
 */
import type { Client, SubscriptionKind } from '../connections/client.js';
import { Glob } from '../keys/glob.js';

/** The events that a node sends. */
const EVENTS = ['+switch-master', '+slave', '+sentinel', '+sdown'] as const;
export type SentinelEvent = (typeof EVENTS)[number];

/** Clients subscribe to events that never occur here too, and node-redis to `[-+]sdown` and to `switch-master`. */
const NAMES =
  /^(?:switch-master|(?:[-+]|\[-\+\])(?:switch-master|slave|sentinel|[so]down|reboot|reset-master|role-change|convert-to-slave|(?:slave|replica)-reconf-(?:sent|inprog|done)|try-failover|elected-leader|failover-end|new-epoch|tilt))$/;

/** Whether this is a channel of Sentinel, or a pattern that matches only such channels. */
export function isSentinelChannel(name: string): boolean {
  return NAMES.test(name);
}

export function hearsSentinel(kind: SubscriptionKind, name: string): boolean {
  if (kind === 'shard') return false;
  return isSentinelChannel(name) || (kind === 'pattern' && EVENTS.some((event) => matches(name, event)));
}

export function watchesSentinel({ subscriptions }: Client): boolean {
  for (const kind of ['channel', 'pattern'] as const)
    for (const name of subscriptions[kind]) if (hearsSentinel(kind, name)) return true;
  return false;
}

/** Sends a message for each subscription of the client that covers the event. */
export function sendEvent({ subscriptions, connection }: Client, event: SentinelEvent, text: string): void {
  const heads = [...subscriptions.pattern].filter((one) => matches(one, event)).map((one) => ['pmessage', one]);
  for (const head of subscriptions.channel.has(event) ? [['message'], ...heads] : heads)
    connection.push((reply) => {
      reply.push(head.length + 2);
      for (const part of [...head, event, text]) reply.bulk(part);
    });
}

function matches(pattern: string, event: SentinelEvent): boolean {
  // The first test saves parsing the patterns of applications.
  return /^[+*?[\\]/.test(pattern) && new Glob(pattern).matches(event);
}
