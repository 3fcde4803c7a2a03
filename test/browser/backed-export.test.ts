import { readFile } from 'node:fs/promises';
import { pathToFileURL } from 'node:url';
import { S3 } from '@aws-sdk/client-s3';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.js';
import { testFolder } from '../objects/an-object-store.js';
import { browser, PATIENT, running } from './running.js';

it('exports the documents of a backed table that do not stay in the cache', async () => {
  const store = `${pathToFileURL(await testFolder()).href}/box`;
  const node = await running(['start', '--listen', '127.0.0.1:0', '--objects', store], 1);
  onTestFinished(() => node.stop());
  const db = await connect(node.urls[0]!.replace('http', 'ws'), PATIENT);
  onTestFinished(() => db.close());
  const calls = db.collection('calls', { backing: 'box' });
  await calls.set('z', { n: 0 });
  await calls.save();
  await calls.configure({ backing: 'box', ttl: 1 });
  const s3 = new S3({
    endpoint: node.urls[0]!,
    region: 'us-east-1',
    credentials: { accessKeyId: 'any', secretAccessKey: 'any' },
  });
  onTestFinished(() => s3.destroy());
  for (const [n, id] of ['a', 'b', 'c'].entries())
    await s3.putObject({
      Bucket: 'box',
      Key: `calls/${id}.json`,
      Body: `{"n":${n + 1}}`,
      ContentType: 'application/json',
    });

  const chromium = await browser();
  onTestFinished(() => chromium.stop());
  const exported = async (query: string): Promise<string[]> => {
    const page = await chromium.context.newPage();
    await page.goto(`${node.urls[0]}/#/collections?name=calls${query}`);
    const [download] = await Promise.all([page.waitForEvent('download'), page.getByText('Export CSV').click()]);
    return (await readFile(await download.path(), 'utf8')).trim().split('\r\n');
  };
  expect(await exported('')).toEqual(['id,n', 'a,1', 'b,2', 'c,3', 'z,0']);
  expect(await exported('&n:gt=1&order=-n')).toEqual(['id,n', 'c,3', 'b,2']);
});
