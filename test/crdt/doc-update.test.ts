/** Tests that updates are read and written in steps exactly as Yjs reads and writes them at once. */
import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { finish } from '../../src/base/steps.js';
import { decodeUpdate, decodeUpdateInSteps, repairUpdate, scanInSteps } from '../../src/crdt/doc/doc-checks.js';
import { encodeInSteps } from '../../src/crdt/doc/doc-encoder.js';
import { type DecodedUpdate, decodeInSteps } from '../../src/crdt/doc/doc-update.js';
import { itAtSize } from '../at-size.js';

/** Returns a document with every kind of content, by two clients, with deletions. */
function aDocument(): Y.Doc {
  const doc = new Y.Doc({ guid: 'a' });
  doc.clientID = 1;
  const text = doc.getText('text');
  for (let i = 0; i < 1000; i++) text.insert(i % 7, `${i}, déjà vu 🦆 `);
  text.format(3, 20, { bold: true });
  text.insertEmbed(5, { picture: 'duck.png' });
  doc.clientID = 2;
  doc.transact(() => {
    const list = doc.getArray('list');
    for (let i = 0; i < 1000; i++) list.insert(0, [{ i, nested: [null, true, i / 3] }, new Uint8Array([i % 256]), 'x']);
    list.push([new Y.Map([['name', 'value']]), new Y.Array(), new Y.Text('inner'), new Y.Doc({ guid: 'b' })]);
    const xml = new Y.XmlElement('p');
    xml.setAttribute('class', 'wide');
    doc.getXmlFragment('xml').push([xml, new Y.XmlText('text'), new Y.XmlHook('hook') as never]);
    doc.getMap('map').set('field', 1);
    doc.getMap('map').set('field', 2);
  });
  text.delete(10, 500);
  doc.getArray('list').delete(7, 100);
  return doc;
}

/** Returns the operations, each with its encoding, and the deletions. */
function contentOf({ structs, ds }: DecodedUpdate): unknown {
  const operations = structs.map((struct) => {
    const encoder = new Y.UpdateEncoderV1();
    struct.write(encoder, 0);
    return [struct.id.client, struct.id.clock, struct.length, Buffer.from(encoder.toUint8Array()).toString('hex')];
  });
  return [operations, [...ds.clients]];
}

const accept = { operation(): void {}, deletion(): void {} };

it('a scan of an update accepts the same bytes as decoding, and finds the same ranges', () => {
  const doc = new Y.Doc({ guid: 'a' });
  doc.clientID = 1;
  doc.getText('text').insert(0, 'déjà 🦆', { bold: true });
  doc.getText('text').insertEmbed(1, { a: 1 });
  doc.getText('text').delete(2, 1);
  doc.getArray('list').push([{ a: ['b', 0.1] }, Uint8Array.of(1), new Y.XmlElement('p'), new Y.Doc({ guid: 'b' })]);
  const update = Y.encodeStateAsUpdate(doc);
  const rangesBy = (find: (ranges: Set<string>) => void): Set<string> | undefined => {
    const ranges = new Set<string>();
    try {
      find(ranges);
      return ranges;
    } catch {
      return undefined;
    }
  };
  for (const [at, byte] of update.entries())
    for (const changed of [0, 7, 10, 126, 200, byte + 1]) {
      const bytes = update.with(at, changed);
      const scanned = rangesBy((ranges) =>
        finish(
          scanInSteps(
            repairUpdate(bytes),
            (...range) => ranges.add(range.join()),
            (...range) => ranges.add(`-${range.join()}`),
          ),
        ),
      );
      const decoded = rangesBy((ranges) => {
        const { structs, ds } = decodeUpdate(bytes);
        for (const { id, length } of structs.filter((struct) => !(struct instanceof Y.Skip)))
          ranges.add([id.client, id.clock, id.clock + length].join());
        for (const [client, deleted] of ds.clients)
          for (const { clock, len } of deleted) ranges.add(`-${[client, clock, clock + len].join()}`);
      });
      expect(scanned).toEqual(decoded);
    }
});

describe('an update that is handled in steps', () => {
  it('contains the same operations and deletions as one that Yjs decodes', () => {
    const update = Y.encodeStateAsUpdate(aDocument());
    expect(update.length).toBeGreaterThan(50_000);
    let steps = 0;
    const decoding = decodeInSteps(update, accept);
    let step = decoding.next();
    for (; step.done !== true; step = decoding.next()) steps++;
    expect(steps).toBeGreaterThan(10);
    expect(contentOf(step.value)).toEqual(contentOf(Y.decodeUpdate(update)));
  });

  itAtSize('can contain any number of deletions', () => {
    const doc = aDocument();
    const map = doc.getMap('long');
    doc.transact(() => {
      for (let i = 0; i < 20_000; i++) map.set(`${i}`, i);
      for (let i = 0; i < 20_000; i += 2) map.delete(`${i}`);
    });
    const update = Y.encodeStateAsUpdate(doc);
    expect(contentOf(finish(decodeInSteps(update, accept)))).toEqual(contentOf(Y.decodeUpdate(update)));
  });

  it('has the same bytes as one that Yjs encodes', () => {
    const doc = aDocument();
    expect(finish(encodeInSteps(doc))).toEqual(Y.encodeStateAsUpdate(doc));
    const known = new Map([
      [1, 500],
      [2, Y.getState(doc.store, 2)],
    ]);
    const vector = Y.encodeStateVector(known);
    expect(finish(encodeInSteps(doc, vector))).toEqual(Y.encodeStateAsUpdate(doc, vector));
  });

  it('is read or encoded with pauses if very many clients are listed that have no operations', () => {
    const count = 100_000;
    const vector = Y.encodeStateVector(new Map(Array.from({ length: count }, (_, client) => [client + 10, 1])));
    const listed = (numbers: number): number[] => [0xa0, 0x8d, 0x06, ...new Uint8Array(numbers * count)];
    const withoutOperations = Uint8Array.from([...listed(3), 0]);
    const withoutDeletions = Uint8Array.from([0, ...listed(2)]);
    for (const steps of [
      encodeInSteps(new Y.Doc(), vector),
      decodeInSteps(withoutOperations, accept),
      decodeInSteps(withoutDeletions, accept),
    ])
      expect([...steps].length).toBeGreaterThan(50);
    expect(() => finish(encodeInSteps(new Y.Doc(), vector.subarray(0, 9)))).toThrow('stateVector must be');
  });

  it('is refused if it is damaged', () => {
    const update = Y.encodeStateAsUpdate(aDocument());
    expect(() => finish(decodeUpdateInSteps(update.subarray(0, 30_000)))).toThrow('not an update of a Yjs document');
    expect(() => finish(decodeUpdateInSteps(new Uint8Array(30_000).fill(255)))).toThrow(
      'not an update of a Yjs document',
    );
  });
});
