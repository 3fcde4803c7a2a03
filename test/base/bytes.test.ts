import { describe, expect, it } from 'vitest';
import { Reader, Writer } from '../../src/base/bytes.js';
import { utf8, truncate } from '../../src/base/text.js';

describe('an integer', () => {
  it.each([0, 1, 127, 128, 16_383, 16_384, 2 ** 32, Number.MAX_SAFE_INTEGER])('%d is read as it was written', (n) => {
    const w = new Writer();
    w.uint(n);
    w.int(n);
    w.int(-n);
    const r = new Reader(w.finish());
    expect([r.uint(), r.int(), r.int()]).toEqual([n, n, -n]);
    expect(r.done).toBe(true);
  });

  it.each([1.5, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53, '7', null, undefined])(
    'that is none, %s, is not written as another',
    (n) => {
      expect(() => new Writer().uint(n as number)).toThrow('invariant broken');
      expect(() => new Writer().int(n as number)).toThrow('invariant broken');
    },
  );
});

it('a negative integer is not written without its sign', () => {
  expect(() => new Writer().uint(-1)).toThrow('invariant broken');
});

it('a text is written as its length and its UTF-8, whatever its characters and its length', () => {
  const edges = ['a', '\u007f', '\u0080', '\u07ff', '\u0800', '\ud7ff', '\ud800', '\udfff', '\ue000', '\uffff', '😀'];
  const texts = edges.flatMap((edge) =>
    [1, 42, 43, 62, 63, 64].map((count) => `é${edge.repeat(count)}`.slice(-count - 1)),
  );
  for (const text of texts) {
    const [w, expected] = [new Writer(), new Writer()];
    w.string(text);
    expected.bytes(utf8(text));
    expect(w.finish()).toEqual(expected.finish());
  }
});

describe('a value that may be too much', () => {
  const simple = [null, undefined, true, 1, 0.5, 2 ** 40, 'text', new Uint8Array([1, 2]), [], {}];
  const values = [...simple, [1, 'a', [null], 'x'.repeat(300)], { a: { b: [undefined, 5n] }, ä: 'x' }];

  it('is written as any other as long as it is not', () => {
    for (const value of values) {
      const [one, other] = [new Writer(), new Writer()];
      one.any(value);
      other.anyUpTo(value, 1_000);
      expect(other.finish()).toEqual(one.finish());
    }
  });

  it('is not written to its end', () => {
    const many = Array.from({ length: 1_000 }, () => ({ text: 'x'.repeat(1_000) }));
    for (const value of [many, { many }, [[many]], many.map(({ text }) => text)]) {
      const w = new Writer();
      w.anyUpTo(value, 10_000);
      expect(w.length).toBeGreaterThan(10_000);
      expect(w.length).toBeLessThan(12_000);
    }
  });
});

describe('bytes of a message', () => {
  it('are copied when they are read, so that the result and the message share no memory', () => {
    const w = new Writer();
    const value = { list: [Uint8Array.of(1, 2, 3)], n: 1 };
    w.bytes(Uint8Array.of(4, 5));
    w.any(value);
    // As sockets hand messages over: a part of a larger Buffer.
    const pool = Buffer.alloc(1024);
    const message = pool.subarray(100, 100 + w.length);
    message.set(w.finish());
    const r = new Reader(message);
    const [bytes, read] = [r.bytes(10), r.any() as typeof value];
    pool.fill(255);
    expect([bytes, read]).toEqual([Uint8Array.of(4, 5), value]);
    expect([bytes.buffer.byteLength, read.list[0]?.buffer.byteLength]).toEqual([2, 3]);
  });
});

it('a writer copies any number of bytes from words, also after its buffer was replaced', () => {
  const bytes = Uint8Array.from({ length: 204 }, (_, i) => i);
  const w = new Writer();
  for (let length = 0; length < 200; length++) {
    w.restart(100);
    w.byte(255);
    w.words(new Int32Array(bytes.buffer), 1, length);
    w.byte(254);
    expect([...w.finish()]).toEqual([255, ...bytes.subarray(4, 4 + length), 254]);
  }
});

describe('a text', () => {
  it('that has room stays as it is', () => {
    for (const text of ['', 'abc', 'ä'.repeat(5), 'a'.repeat(10)]) expect(truncate(text, 10)).toBe(text);
  });

  it.each(['a', 'ä', '€', '𝄞', 'a𝄞', 'ä€', '\ud834'])('of %s is cut between two characters', (piece) => {
    for (let max = 3; max < 40; max++) {
      const cut = truncate(piece.repeat(1_000), max);
      expect(utf8(cut).length).toBeLessThanOrEqual(max);
      expect(utf8(cut).length).toBeGreaterThan(max - 4);
      expect(cut.endsWith('…')).toBe(true);
      expect(
        piece.repeat(40).replaceAll('\ud834\ud834', '\ufffd\ufffd').startsWith(cut.slice(0, -1)) || piece === '\ud834',
      ).toBe(true);
    }
  });
});
