import { once } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { extent } from '../../../property-tests/runs.js';
import { MAX_PEER_MESSAGE_BYTES, MAX_CLIENT_MESSAGE_BYTES } from '../../../src/base/limits.js';
import { CLIENT_PROTOCOL, encodeHello } from '../../../src/protocol/request.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';

describe('a message that the socket itself refuses', () => {
  it.each(extent(['peer'], ['peer', 'client']))(
    'is logged with a code: a message far over the limit from a %s',
    async (path) => {
      const codes: unknown[] = [];
      const warn = (context: object): void => void codes.push('code' in context ? context.code : undefined);
      const node = await aNode({ log: { ...silentLog, warn } });
      const socket = new WebSocket(`${urlOf(node).replace('http', 'ws')}/${path}`);
      atTheEnd(() => socket.terminate());
      socket.on('error', () => undefined);
      await once(socket, 'open');
      // The node logs nothing about strangers.
      if (path === 'client') {
        socket.send(
          encodeHello({ version: CLIENT_PROTOCOL, session: 'a-session-of-this-test', acked: 0, isResumed: false }),
        );
        await once(socket, 'message');
      }
      socket.send(
        new Uint8Array(path === 'client' ? MAX_CLIENT_MESSAGE_BYTES + (5 << 20) : 3 * MAX_PEER_MESSAGE_BYTES),
      );
      await once(socket, 'close');
      await vi.waitFor(() => expect(codes).toContain('MESSAGE_TOO_LARGE'));
      node.store.increment('calls');
      expect(node.store.counter('calls').value()).toBe(1);
    },
  );
});
