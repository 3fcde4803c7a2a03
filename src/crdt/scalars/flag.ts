/**
 * Flag: on or off; an enable wins over a concurrent disable. The state equals that of a single set element: one entry,
 * identified by its dot, per actor that enabled the flag. A disable deletes the entries that it observed.
 *
 * Not guaranteed: that the flag stays off after an acknowledged disable, since a concurrent enable elsewhere wins.
 * Where the disable must win, store the opposite flag.
 *
 * Source: enable-wins flag of Shapiro et al. 2011, as the optimised OR-set (Bieniusa et al. 2012) of one element.
 * Cost: 20 bytes per actor.
 */
import type { Crdt } from '../crdt.js';
import { set } from '../containers/set.js';

export { add as enable, remove as disable } from '../containers/set.js';

export const flag: Crdt = { ...set, tag: 7, name: 'flag', hasChildren: false };
