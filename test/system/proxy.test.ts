import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { proxyFor } from '../../src/system/proxy.js';

beforeEach(() => {
  for (const name of Object.keys(process.env)) if (/proxy$/i.test(name)) vi.stubEnv(name, '');
});
afterEach(() => void vi.unstubAllEnvs());

it.each([
  ['corp.test', ['sso.corp.test', 'corp.test.:8443'], ['notcorp.test', 'corp.test.example']],
  ['x, .CORP.test', ['sso.corp.test', 'corp.test'], ['other.test']],
  ['127.1.0.0/16,::1,127.2.0.0/99', ['127.1.2.3', '[::1]'], ['127.2.0.1', '[::2]']],
  ['::/120', ['[::ff]'], ['[::100]', '127.0.0.1']],
  ['*.a.test,b.test:8443', ['x.a.test', 'b.test:8443'], ['b.test']],
])('NO_PROXY=%s exempts %j', (list, direct, proxied) => {
  vi.stubEnv('HTTPS_PROXY', 'http://proxy.test:3128');
  vi.stubEnv('NO_PROXY', list);
  expect([...direct, ...proxied].filter((host) => proxyFor(`https://${host}/`))).toEqual(proxied);
});

it.each([
  ['proxy.test:3128', 'http://proxy.test:3128'],
  ['ann:secret@proxy.test:80', 'http://ann:secret@proxy.test:80'],
  ['proxy.test', 'http://proxy.test'],
  ['proxy.test:443', 'https://proxy.test:443'],
  ['https://proxy.test:3128', 'https://proxy.test:3128'],
])('HTTPS_PROXY=%s means %s', (given, proxy) => {
  vi.stubEnv('HTTPS_PROXY', given);
  expect(proxyFor('https://sso.test/')).toBe(proxy);
});

it('ignores the proxy that npm passes on to its scripts', () => {
  vi.stubEnv('npm_config_https_proxy', 'http://npm.test:3128');
  expect(proxyFor('https://sso.test/')).toBeUndefined();
  vi.stubEnv('HTTPS_PROXY', 'proxy.test:3128');
  expect(proxyFor('https://sso.test/')).toBe('http://proxy.test:3128');
});
