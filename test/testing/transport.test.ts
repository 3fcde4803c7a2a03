import { describe } from 'vitest';
import type { WebSocket } from 'ws';
import { DelayedLink } from '../../src/node/runtime/delayed-link.js';
import { Listener, type ListenerHandlers } from '../../src/node/assembly/listener.js';
import { silentLog } from '../../src/node/runtime/log.js';
import { WebSocketTransport } from '../../src/node/cluster/peers/websocket-transport.js';
import { realTimers } from '../../src/node/runtime/timers.js';
import type { TransportEvents } from '../../src/node/cluster/peers/transport.js';
import { transportContract, type TransportMaker, type TransportPair } from './transport-contract.js';
import { openAccess } from '../node/open-access.js';
import { type Faulty, itHolds, itIsDetected } from './contract-tests.js';
import { SimulatedPair } from './simulated-transport.js';

const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

/** WebSockets on loopback, optionally over a delayed link. */
function sockets(options: { readonly maxBandwidth?: number; readonly oneWayMs?: number } = {}): TransportMaker {
  return async (events): Promise<TransportPair> => {
    const ends = events.map((one) => new WebSocketTransport(one, realTimers, silentLog, options));
    const [first, second] = ends as [WebSocketTransport, WebSocketTransport];
    const listener = await Listener.open({ host: '127.0.0.1', port: 0 });
    const accepted: WebSocket[] = [];
    listener.serve({
      access: openAccess,
      connected: () => () => undefined,
      peerConnected: () => undefined,
      peer: (socket: WebSocket, from: string) => {
        accepted.push(socket);
        second.accept(socket, from);
      },
    } as Partial<ListenerHandlers> as ListenerHandlers);
    const between = options.oneWayMs === undefined ? undefined : new DelayedLink({ oneWayMs: options.oneWayMs });
    const port = (await between?.portTo(listener.address.port)) ?? listener.address.port;
    let dials = 0;
    return {
      ends: [first, second],
      // A transport dials each address only once, and then keeps that connection.
      dial: () => first.dialler.dialSeed(`ws://127.0.0.1:${port}/peer?${++dials}`),
      sever() {
        if (between === undefined) for (const socket of accepted) socket.terminate();
        else between.cut('reset');
      },
      pass: turn,
      async dispose() {
        await Promise.all([first.stop(100), second.stop(100)]);
        await between?.close();
        await listener.close();
      },
    };
  };
}

const simulated: TransportMaker = (events) => Promise.resolve(new SimulatedPair(events));

const OURS: Record<string, TransportMaker> = {
  WebSockets: sockets(),
  'WebSockets of bounded bandwidth': sockets({ maxBandwidth: 40 << 20 }),
  'WebSockets over a long link': sockets({ oneWayMs: 3 }),
  'the simulated network': simulated,
};

for (const [name, make] of Object.entries(OURS)) {
  describe(`with ${name}`, () => {
    itHolds(transportContract(make), 120_000);
  });
}

type Events = (events: TransportEvents) => Partial<TransportEvents>;

/** The simulated network with changed events of one end. */
function telling(fault: Events): TransportMaker {
  const bad = (events: TransportEvents): TransportEvents => ({
    opened: (link, dialled) => events.opened(link, dialled),
    received: (link, bytes) => events.received(link, bytes),
    writable: (link, yes) => events.writable(link, yes),
    closed: (link) => events.closed(link),
    ...fault(events),
  });
  return ([first, second]) => Promise.resolve(new SimulatedPair([bad(first), bad(second)]));
}

/** The simulated network with a changed operation. */
function doing(fault: (pair: SimulatedPair) => void): TransportMaker {
  return (events) => {
    const pair = new SimulatedPair(events);
    fault(pair);
    return Promise.resolve(pair);
  };
}

/** Replaces the notification of the third message. */
function third(instead: (events: TransportEvents, link: number, bytes: Uint8Array) => void): TransportMaker {
  return telling((events) => {
    let count = 0;
    return {
      received: (link, bytes) => (++count === 3 ? instead(events, link, bytes) : events.received(link, bytes)),
    };
  });
}

function holdingOneBack(events: TransportEvents): Partial<TransportEvents> {
  let held: Uint8Array | undefined;
  return {
    received(link, bytes) {
      if (held === undefined) held = bytes;
      else {
        events.received(link, bytes);
        events.received(link, held);
        held = undefined;
      }
    },
  };
}

function inOneBuffer(events: TransportEvents): Partial<TransportEvents> {
  const buffer = new Uint8Array(4 << 20);
  return {
    received(link, bytes) {
      buffer.set(bytes);
      events.received(link, buffer.subarray(0, bytes.length));
    },
  };
}

function overTheFirst(events: TransportEvents): Partial<TransportEvents> {
  let first: number | undefined;
  return {
    opened(link, dialled) {
      first ??= link;
      events.opened(link, dialled);
    },
    received: (_link, bytes) => events.received(first as number, bytes),
  };
}

/** Replaces an operation of both ends. */
function each(pair: SimulatedPair, change: (end: SimulatedPair['ends'][0]) => void): void {
  for (const end of pair.ends) change(end);
}

const WHOLE = 'messages arrive complete, once and in order in both directions, and their bytes do not change later';
const OPENED = 'both ends are notified of a new link, which one of them dialled';
const APART = 'links between the same ends are independent';
const LAST = 'messages sent before the dialler closes a link arrive before the end of the link';
const OVER = 'a closed link delivers nothing, and calls with its number have no effect';
const LOST = 'both ends notice a lost connection, after receiving a prefix of the messages';
const FLOOD = 'a flood of messages arrives, and a sender that had to wait is notified when it may continue';

const FAULTY: Faulty<TransportMaker> = {
  'loses a message': [WHOLE, third(() => undefined)],
  'loses a message of a flood': [FLOOD, third(() => undefined)],
  'delivers a message twice': [
    WHOLE,
    third((events, link, bytes) => {
      events.received(link, bytes);
      events.received(link, bytes.slice());
    }),
  ],
  'truncates a message': [
    WHOLE,
    third((events, link, bytes) => events.received(link, bytes.subarray(0, bytes.length - 1))),
  ],
  'reorders messages': [WHOLE, telling(holdingOneBack)],
  'reuses a buffer': [WHOLE, telling(inOneBuffer)],
  'reports both ends as the dialler': [OPENED, telling((events) => ({ opened: (link) => events.opened(link, true) }))],
  'reports a link twice': [
    OPENED,
    telling((events) => ({
      opened(link, dialled) {
        events.opened(link, dialled);
        events.opened(link, dialled);
      },
    })),
  ],
  'delivers messages to the wrong link': [APART, telling(overTheFirst)],
  'closes all links with one': [
    APART,
    doing((pair) =>
      each(pair, (end) => {
        end.close = () => pair.sever();
      }),
    ),
  ],
  'loses messages sent before the end': [
    LAST,
    doing((pair) =>
      each(pair, (end) => {
        const close = end.close.bind(end);
        end.close = (link) => {
          for (const { ends } of pair.network.connections) for (const one of ends) one.incoming.length >>= 1;
          close(link);
        };
      }),
    ),
  ],
  'does not report the end': [LAST, telling(() => ({ closed: () => undefined }))],
  'reports the end twice': [
    LAST,
    telling((events) => ({
      closed(link) {
        events.closed(link);
        events.closed(link);
      },
    })),
  ],
  'delivers messages after the end': [
    LAST,
    telling((events) => ({
      closed(link) {
        events.closed(link);
        events.received(link, Uint8Array.of(1));
      },
    })),
  ],
  'throws for a closed link': [
    OVER,
    doing((pair) =>
      each(pair, (end) => {
        end.send = () => {
          throw new Error('unknown link');
        };
      }),
    ),
    'Error',
  ],
  'delivers messages from within a call': [
    WHOLE,
    doing((pair) =>
      each(pair, (end) => {
        const send = end.send.bind(end);
        end.send = (link, bytes) => {
          send(link, bytes);
          for (let i = 0; i < 9; i++) void pair.pass();
        };
      }),
    ),
  ],
  'does not notice a lost connection': [
    LOST,
    doing((pair) => {
      pair.sever = () => undefined;
    }),
  ],
  'loses a message before the connection': [LOST, third(() => undefined)],
  'does not notify the sender that it may continue': [
    FLOOD,
    telling((events) => ({
      opened(link, dialled) {
        events.opened(link, dialled);
        events.writable(link, false);
      },
    })),
  ],
};

describe('a transport that', () => {
  itIsDetected(FAULTY, (make) => transportContract(make, { limitMs: 300 }));
});
