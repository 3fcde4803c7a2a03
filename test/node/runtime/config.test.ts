import { describe, expect, it } from 'vitest';
import { checkName, defaultName, parseListen, peerAddress } from '../../../src/node/runtime/config.js';

describe('addresses and names', () => {
  it('accept a host and a port, or a port alone, to listen on', () => {
    expect(parseListen('0.0.0.0:80')).toEqual({ host: '0.0.0.0', port: 80 });
    expect(parseListen('[::1]:7400')).toEqual({ host: '::1', port: 7400 });
    expect(parseListen('0')).toEqual({ host: '127.0.0.1', port: 0 });
    expect(() => parseListen('::1:7400')).toThrow('is not an address to listen on');
  });

  it('accept the addresses of peers in several forms', () => {
    expect(peerAddress('10.0.0.2:7400')).toBe('ws://10.0.0.2:7400/peer');
    expect(peerAddress('https://node.example')).toBe('wss://node.example/peer');
    expect(peerAddress('ws://proxy/merganser/peer')).toBe('ws://proxy/merganser/peer');
    expect(() => peerAddress('ws://')).toThrow('is not a node');
    expect(() => peerAddress('ws://ann:a/b@eu')).toThrow('"ws://***@eu" is not');
    expect(() => peerAddress('7400')).toThrow('"7400" has no host');
    expect(() => peerAddress('ws://10.0.0.2:7400/#eu')).toThrow('it has a fragment, #eu');
    expect(() => peerAddress(`ws://10.0.0.2/${'x'.repeat(300)}`)).toThrow('is not a WebSocket address');
  });

  it('give a node without a name one that contains its host and port', () => {
    const name = (host: string, of = 'web 1'): string => defaultName('eu', of, { host, port: 7400 });
    expect([name('127.0.0.1'), name('0.0.0.0'), name('::')]).toEqual(Array.from({ length: 3 }, () => 'eu-web-1-7400'));
    expect([name('127.0.0.2'), name('fe80::1')]).toEqual(['eu-web-1-127.0.0.2-7400', 'eu-web-1-fe80--1-7400']);
    expect(checkName(name('0.0.0.0', 'h'.repeat(300)))).toMatch(/^eu-h+-7400$/);
  });

  it('refuse long names and special characters', () => {
    expect(checkName('eu-west_1.b')).toBe('eu-west_1.b');
    expect(() => checkName('n'.repeat(200))).toThrow(expect.objectContaining({ code: 'BAD_CONFIG' }));
  });
});

it.each([
  'ws://u:12#hunter@h',
  'ws://h?token=a#hunter',
  'redis://u:hunter&key=x@h',
  'redis://u:hunter?key=x@h',
  'redis://u:a@hunter&key=x@h',
  'redis://hunter&key=x@h',
  'redis://u:a@h?password=b@hunter',
])('the error for %s does not show the password', (address) => {
  expect(() => peerAddress(address)).toThrow(/^(?!.*hunter).*\*\*\*/);
});
