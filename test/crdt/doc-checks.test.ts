/** Tests that the scan of an update validates its content without building it. */
import { spawnSync } from 'node:child_process';
import * as encoding from 'lib0/encoding';
import { expect, it, onTestFinished, vi } from 'vitest';
import { extent } from '../../property-tests/runs.js';
import { finish } from '../../src/base/steps.js';
import { checkUpdate, scanInSteps } from '../../src/crdt/doc/doc-checks.js';
import { Random } from '../../src/testing/random.js';
import { itAtSize } from '../at-size.js';

const [TEXT, EMBED] = [4, 5];

/** An update with one operation in the root with the empty name. */
function updateOf(kind: number, content: string | Uint8Array): Uint8Array {
  return encoding.encode((encoder) => {
    encoding.writeUint8Array(encoder, Uint8Array.of(1, 1, 1, 0, kind, 1, 0));
    encoding.writeVarUint8Array(encoder, Buffer.from(content));
    encoding.writeUint8(encoder, 0);
  });
}

function succeeds(work: () => unknown): boolean {
  try {
    work();
    return true;
  } catch {
    return false;
  }
}

itAtSize('a stored update is checked although an embedded object in it exceeds the heap', () => {
  const input = updateOf(EMBED, `[${'{},'.repeat(1e6)}0]`);
  const program = `
    import { buffer } from 'node:stream/consumers';
    import { repairUpdate } from './dist/crdt/doc/doc-checks.js';
    repairUpdate(await buffer(process.stdin));`;
  const flags = ['--max-old-space-size=16', '--max-semi-space-size=1', '--input-type=module'];
  expect(spawnSync(process.execPath, [...flags, '-e', program], { input }).status).toBe(0);
});

it('accepts exactly the embedded texts that JSON.parse accepts', () => {
  const random = Random.seeded(1);
  const samples = ['{"a":[1,{}],"":null}', ' [true, false,[ ]]\n', '-10.25e+30', '0', String.raw`"é\n\u00aF\\\""`];
  const insertions = ['', ...'{}[],:"\\/ \t\r\n\f\0\u007f\ufeff019-+.eEubgtx'.split('')];
  for (let round = 0; round < extent(1000, 5000); round++) {
    let json = samples[round % samples.length]!;
    for (let edits = 1 + random.below(2); edits > 0; edits--) {
      const at = random.below(json.length + 1);
      json = json.slice(0, at) + insertions[random.below(insertions.length)]! + json.slice(at + random.below(3));
    }
    const isAccepted = succeeds(() => checkUpdate(updateOf(EMBED, json)));
    expect([json, isAccepted]).toEqual([json, succeeds(() => JSON.parse(json))]);
  }
});

it.each(['', 'a', 'ab', 'abc'])('decodes a long text in pieces, with emoji after "%s"', (prefix) => {
  const text = `"${prefix}${'😀'.repeat(40_000)}"`;
  const ends: number[] = [];
  const note = (_client: number, _start: number, end: number): void => void ends.push(end);
  const decode = vi.spyOn(TextDecoder.prototype, 'decode');
  onTestFinished(() => decode.mockRestore());
  finish(scanInSteps(updateOf(TEXT, text), note, note));
  expect(ends).toEqual([text.length]);
  expect(Math.max(...decode.mock.calls.map(([bytes]) => bytes!.byteLength))).toBeLessThan(70_000);
  const damaged = Buffer.from(text).fill(0x80, 65_530, 65_540);
  for (const kind of [TEXT, EMBED]) expect(() => checkUpdate(updateOf(kind, damaged))).toThrow('not an update');
});
