/**
 * The endpoints with which nodes exchange slices: pieces of objects of up to 4 MB. A slice travels "sealed" with its
 * checksum, and encrypted if the cluster has a secret. node/slice-exchange.ts sends the requests.
 */
import type { HttpBindings } from '@hono/node-server';
import { Hono } from 'hono';
import { MerganserError } from '../../base/error.js';
import type { Objects } from '../../objects/objects.js';
import { MAX_SEALED_BYTES } from '../../objects/slices/slice.js';
import type { AccessControl } from '../access/access-control.js';
import { decryptSlice, ENCRYPTION_BYTES, encryptSlice } from '../access/slice-encryption.js';
import { contentOf, receiptLabel } from '../slice-exchange.js';
import { sameOrigin } from './admin.js';
import { problem } from './problem.js';

const NO_BYTES = Buffer.alloc(0);

interface SlicesSource {
  /** The name of this node. */
  readonly node: string;
  readonly objects: Pick<Objects, 'readOwnSlice' | 'keepSlice'>;
  readonly access: AccessControl;
}

export function slicesApp({ node, objects, access }: SlicesSource): Hono {
  const app = new Hono();
  app.use('*', sameOrigin);
  app.get('/:name', async (c) => {
    const sealed = await objects.readOwnSlice(c.req.param('name'));
    return sealed === undefined
      ? problem('NOT_FOUND', 404, 'this node lacks the slice')
      : answerWith(encryptSlice(access.secret, c.req.param('name'), sealed));
  });
  app.put('/:name', async (c) => {
    // Also refuses a request without `Content-Length` (NaN), whose body could have any length.
    if (!(Number(c.req.header('content-length')) <= MAX_SEALED_BYTES + ENCRYPTION_BYTES))
      return problem(
        'MESSAGE_TOO_LARGE',
        413,
        `a slice has at most ${MAX_SEALED_BYTES} bytes, and the request names its length`,
      );
    try {
      const name = c.req.param('name');
      // An incomplete or forged body becomes an empty one, which `keepSlice` refuses as damaged.
      const encrypted = (await contentOf((c.env as HttpBindings).incoming)) ?? NO_BYTES;
      await objects.keepSlice(name, decryptSlice(access.secret, name, encrypted) ?? NO_BYTES);
      const receipt = encryptSlice(access.secret, receiptLabel(name, node, encrypted), NO_BYTES);
      return answerWith(receipt);
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      return problem(error.code, 503, error.message);
    }
  });
  return app;
}

/** Names the length, so that the other node reserves no more memory than it needs. */
function answerWith(bytes: Buffer): Response {
  return new Response(bytes as Buffer<ArrayBuffer>, { headers: { 'content-length': `${bytes.length}` } });
}
