/** DeleteObject and DeleteObjects, with their conditions. objects.ts describes how handlers work. */
import { setImmediate } from 'node:timers/promises';
import { parseHttpDate } from '../../../objects/buckets/http-date.js';
import type { ObjectInfo } from '../../../objects/object-store.js';
import { httpDate } from '../../http/objects/object-answer.js';
import { etagsIn } from '../../http/objects/read-conditions.js';
import { permissionKey } from '../../access/permission-key.js';
import { type Exchange, readXml, sendXml } from './exchange.js';
import { NO_VERSION } from './objects.js';
import { fromNodeError, S3Error } from './s3-error.js';
import { asMerganserError } from '../../../base/error.js';
import { textOf, type Xml } from './xml.js';

/** The most objects in one DeleteObjects request, as in S3. */
const MAX_DELETED = 1000;
/** A batch deletion yields to the event loop each time it has started this many deletions. */
const DELETED_PER_TURN = 100;

/** The conditions of a deletion, as the client has sent them. */
type DeleteConditions = Readonly<Record<'etag' | 'modified' | 'size', Xml[string]>>;

export async function deleteObject(exchange: Exchange): Promise<void> {
  const { headers } = exchange.request;
  if (headers['if-none-match'] !== undefined) throw unknownCondition('If-None-Match');
  await deleteIfMatching(exchange, exchange.key, {
    etag: headers['if-match'],
    modified: headers['x-amz-if-match-last-modified-time']?.toString(),
    size: headers['x-amz-if-match-size']?.toString(),
  });
  exchange.response.writeHead(204).end();
}

/** Deletes a batch of objects. Each deletion succeeds or fails on its own, and the response lists the outcomes. */
export async function deleteObjects(exchange: Exchange): Promise<void> {
  const { response, permissions } = exchange;
  permissions.checkAny(['delete']);
  const { Object: named = [], Quiet } = await readXml(exchange, 'Delete');
  const objects = named as readonly Xml[];
  if (objects.length === 0 || objects.length > MAX_DELETED)
    throw new S3Error('MalformedXML', `the document names 1 to ${MAX_DELETED} objects`);
  const errors: Xml[] = [];
  const deleted: Xml[] = [];
  const deleteOne = async ({
    Key,
    ETag,
    LastModifiedTime,
    Size,
    VersionId = NO_VERSION,
    ...others
  }: Xml): Promise<void> => {
    const key = textOf(Key);
    try {
      const [unknown] = Object.keys(others);
      if (unknown !== undefined) throw unknownCondition(unknown);
      if (VersionId !== NO_VERSION) throw new S3Error('NotImplemented', 'objects have no versions');
      await deleteIfMatching(exchange, key, { etag: ETag, modified: LastModifiedTime, size: Size });
      deleted.push({ Key: key });
    } catch (error) {
      const { code, message } = error instanceof S3Error ? error : fromNodeError(asMerganserError(error));
      errors.push({ Key: key, Code: code, Message: message });
    }
  };
  // Run the deletions concurrently, because each may wait for other nodes.
  const deletions: Promise<void>[] = [];
  for (const object of objects) {
    deletions.push(deleteOne(object));
    if (deletions.length % DELETED_PER_TURN === 0) await setImmediate();
  }
  await Promise.all(deletions);
  await sendXml(response, 'DeleteResult', { ...(Quiet !== 'true' && { Deleted: deleted }), Error: errors });
}

/**
 * Deletes an object, if it has the properties that the client expects. Errors: NOT_ALLOWED, VERSION_CHANGED,
 * NotImplemented.
 */
async function deleteIfMatching(
  { store, bucket, permissions }: Exchange,
  key: string,
  expected: DeleteConditions,
): Promise<void> {
  permissions.check('delete', permissionKey(bucket, key));
  const { etag, modified, size } = expected;
  const isUnconditional = (etag ?? modified ?? size) === undefined;
  if (isUnconditional) return store.delete(bucket, key);
  // Require `read`, because a client could use the condition to test a guess of the ETag, time or size.
  permissions.check('read', permissionKey(bucket, key));
  // Compare the times as HTTP dates, because clients know them only in whole seconds.
  const matchesConditions = (present: ObjectInfo): boolean =>
    (etag === undefined || etagsIn(textOf(etag)).some((one) => one === '*' || one === present.etag)) &&
    (modified === undefined || httpDate(parseHttpDate(textOf(modified))) === httpDate(present.modified)) &&
    (size === undefined || size === String(present.size));
  const outcome = await store.deleteIf(bucket, key, matchesConditions);
  if (outcome === 'unsupported')
    throw new S3Error('NotImplemented', 'objects in a backing store cannot be deleted on condition');
}

/** The error for an unsupported condition. Ignoring the condition instead could delete an object that must stay. */
function unknownCondition(name: string): S3Error {
  return new S3Error('NotImplemented', `objects cannot be deleted on the condition ${name}`);
}
