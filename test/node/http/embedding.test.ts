import { expect, it } from 'vitest';
import { Origins } from '../../../src/node/http/origins.js';

it.each([
  ['https://app.example.com/gallery?page=2', undefined],
  ['https://app.example.com.other.example/', 'ORIGIN_REFUSED'],
  ['about:blank', 'ORIGIN_REFUSED'],
  [undefined, 'ORIGIN_REFUSED'],
])('an image in the page %s causes %s', (referer, code) => {
  const headers = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors', ...(referer && { referer }) };
  expect(new Origins(['https://app.example.com', 'null']).embeddingRefusal(headers)?.code).toBe(code);
});
