/** The headers of S3 that tell how an object is stored. A copy does not inherit them, except for the tags. */

export const TAGS_HEADER = 'x-amz-tagging';
export const CLASS_HEADER = 'x-amz-storage-class';

/** With the parameters by which the SDK sets them. */
export const STORAGE_HEADERS: Readonly<Record<string, string>> = {
  [TAGS_HEADER]: 'Tagging',
  [CLASS_HEADER]: 'StorageClass',
  'x-amz-server-side-encryption': 'ServerSideEncryption',
  'x-amz-server-side-encryption-aws-kms-key-id': 'SSEKMSKeyId',
  'x-amz-server-side-encryption-context': 'SSEKMSEncryptionContext',
  'x-amz-server-side-encryption-bucket-key-enabled': 'BucketKeyEnabled',
};

export function isStorageHeader(name: string): boolean {
  return Object.hasOwn(STORAGE_HEADERS, name);
}

export function encodeTags(tags: readonly (readonly [key: string, value: string])[]): string {
  return tags.map((tag) => tag.map(encodeURIComponent).join('=')).join('&');
}

export function decodeTags(text: string): { Key: string; Value: string }[] {
  return Array.from(new URLSearchParams(text), ([Key, Value]) => ({ Key, Value }));
}
