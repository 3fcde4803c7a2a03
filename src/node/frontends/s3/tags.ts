/** GetObjectTagging, PutObjectTagging and DeleteObjectTagging. objects.ts describes how handlers work. */
import type { OpenObject } from '../../../objects/buckets/object-edits.js';
import { decodeTags } from '../../../objects/buckets/storage-headers.js';
import { permissionKey } from '../../access/permission-key.js';
import { type Exchange, readXml, sendXml } from './exchange.js';
import { noSuchKey } from './objects.js';
import { checkTags } from './storage-options.js';
import { textOf, type Xml } from './xml.js';

export async function getTags(exchange: Exchange): Promise<void> {
  const tags = await exchange.store.edits.tags(await open(exchange, 'read'), exchange.signal);
  await sendXml(exchange.response, 'Tagging', { TagSet: { Tag: decodeTags(tags) } });
}

export async function putTags(exchange: Exchange): Promise<void> {
  const object = await open(exchange, 'write');
  const { Tag = [] } = Object((await readXml(exchange, 'Tagging'))['TagSet']) as { Tag?: Xml[] };
  const tags = checkTags(Tag.map(({ Key, Value }) => [textOf(Key), textOf(Value)]));
  await exchange.store.edits.setTags(object, tags, exchange.signal);
  exchange.response.writeHead(200, { 'content-length': 0 }).end();
}

export async function deleteTags(exchange: Exchange): Promise<void> {
  await exchange.store.edits.setTags(await open(exchange, 'write'), '', exchange.signal);
  exchange.response.writeHead(204).end();
}

async function open({ store, bucket, key, permissions }: Exchange, effect: 'read' | 'write'): Promise<OpenObject> {
  permissions.check(effect, permissionKey(bucket, key));
  const reader = await store.open(bucket, key, 'describe');
  if (reader === undefined) throw noSuchKey(key);
  return { bucket, reader };
}
