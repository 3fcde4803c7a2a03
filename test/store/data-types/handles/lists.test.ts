import { expect, it } from 'vitest';
import type { List } from '../../../../src/store/data-types/handles/list.js';
import { code } from '../../../error-code.js';
import { pair } from '../../../sync/lab.js';
import { store } from '../../a-store.js';

const idOf = (list: List, index: number): string => list.range(index, index + 1)[0]?.id ?? 'none';

it('a list keeps its values in the order that its writers choose', () => {
  const list = store().list('l');
  for (const value of ['b', 'c']) list.append(value);
  list.prepend('a');
  list.insertBefore(idOf(list, 0), { first: true });
  list.insertAfter(idOf(list, 1), Uint8Array.of(1));
  list.insertAfter(idOf(list, 4), 'last');
  expect(list.values()).toEqual([{ first: true }, 'a', Uint8Array.of(1), 'b', 'c', 'last']);
  expect(list.range(1, 3)).toEqual([
    { id: idOf(list, 1), value: 'a' },
    { id: idOf(list, 2), value: Uint8Array.of(1) },
  ]);
  list.set(idOf(list, 1), 'A');
  expect([list.get(idOf(list, 1)), list.get('none'), list.size()]).toEqual(['A', undefined, 6]);
});

it('removed elements are gone, and nothing can be written beside them', () => {
  const db = store();
  const list = db.list('l');
  list.append('a');
  const id = idOf(list, 0);
  list.delete(id);
  list.delete(id);
  expect([db.type('l'), list.values(), list.get(id)]).toEqual([undefined, [], undefined]);
  for (const write of [
    () => list.set(id, 'b'),
    () => list.insertBefore(id, 'b'),
    () => list.insertAfter(id, 'b'),
    () => list.set('', 'b'),
  ])
    expect(code(write)).toBe('BAD_ARGUMENT');
  expect(code(() => list.append(() => undefined))).toBe('BAD_VALUE');
  expect(db.type('l')).toBeUndefined();
});

it('regions that change a list at the same time arrive at the same one', () => {
  const { lab, a, b } = pair();
  const [here, there] = [a.store.list('l'), b.store.list('l')];
  for (const value of ['a', 'b', 'c']) here.append(value);
  lab.run(50);
  lab.cut(a, b);
  here.delete(idOf(here, 0));
  here.delete(idOf(here, 0));
  here.append('here');
  there.set(idOf(there, 0), 'changed');
  there.append('there');
  there.insertAfter(idOf(there, 1), 'inserted');
  lab.link(a, b);
  lab.run(50);
  expect(here.range(0, 9)).toEqual(there.range(0, 9));
  expect(here.values().slice(0, 3)).toEqual(['changed', 'inserted', 'c']);
  expect(new Set(here.values().slice(3))).toEqual(new Set(['here', 'there']));
});
