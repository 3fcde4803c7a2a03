/** S3 clients of nodes. */
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import type { MerganserNode } from '../../../../src/node/index.js';
import { administer } from '../../access/credentials.js';
import { atTheEnd, urlOf } from '../../nodes.js';

// The SDK announces that later versions need a newer Node.js.
process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] = 'true';

/** At a node without a secret, all credentials are accepted. */
export function anS3Client(node: MerganserNode, config: S3ClientConfig = {}): S3Client {
  const client = new S3Client({
    endpoint: urlOf(node),
    region: 'eu-central-1',
    forcePathStyle: true,
    credentials: { accessKeyId: 'anyone', secretAccessKey: 'anything' },
    maxAttempts: 1,
    ...config,
  });
  atTheEnd(() => client.destroy());
  return client;
}

/** The credentials of an S3 client for an access token. */
export async function keysOf(
  node: MerganserNode,
  token: string,
): Promise<{ accessKeyId: string; secretAccessKey: string }> {
  const { body } = await administer(node, '/v1/admin/tokens/s3', { name: token });
  return { accessKeyId: String(body.accessKey), secretAccessKey: String(body.secretKey) };
}
