import { generateKeyPairSync } from 'node:crypto';
import { expect, it, vi } from 'vitest';
import { Command } from 'commander';
import { MerganserError } from '../../src/base/error.js';
import { errorText, usageError } from '../../src/cli/error-text.js';
import { processLog } from '../../src/cli/process-log.js';
import { newSecret } from '../../src/node/access/secret.js';
import { run } from './run.js';

const random = newSecret().slice('mgs_'.length);
const key = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });

it.each([
  ['a secret', `mgs_${random}`, random],
  ['an invitation', `mgi_${random}`, random],
  ['an access token', `mgt_web.eu.${random}`, random],
  ['the password in an address', `s3://user:${random}@bucket`, random],
  ['a password with a slash', `s3://user:a/${random}@bucket`, random],
  ['a password with an @', `redis://:a@${random}@host`, random],
  ['a private key', key, key.split('\n')[1] as string],
])('errors and the log do not repeat %s', (_, given, secret) => {
  const message = `cannot read "${given}"`;
  const texts = [errorText(new MerganserError('BAD_CONFIG', message)), usageError(message, new Command())];
  const write = vi.spyOn(process.stderr, 'write').mockImplementation((line) => texts.push(String(line)) > 0);
  for (const isJson of [true, false]) processLog(isJson, 'info', () => undefined).warn({ given }, message);
  write.mockRestore();
  expect(texts).toEqual(Array.from({ length: 4 }, () => expect.stringMatching(/cannot read .*\*\*\*/s)));
  expect(texts.join()).not.toContain(secret);
});

it.each(['http://eu:7400/ann@example.com', 'http://[::1]:7400/ann@example.com'])('errors repeat %s', (url) => {
  expect(errorText(new MerganserError('NOT_FOUND', url))).toContain(url);
});

it('an import does not repeat the password in the query of a Redis URL', async () => {
  const { err } = await run(['import', `redis://127.0.0.1:1?password=${random}`]);
  expect(err).toContain('redis://127.0.0.1:1?password=*** does not answer');
});

it.each(['key', 'password'])('an import does not repeat a password that looks like a host with ?%s=', async (name) => {
  const { err } = await run(['import', `redis://127.0.0.99?${name}=x@host`]);
  expect(err).toContain('redis://***');
  expect(err).not.toContain('127.0.0.99');
});
