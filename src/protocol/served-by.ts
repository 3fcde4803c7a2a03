/**
 * By the code of a method, the internal variant that a node calls on the handle (store/data-types/handles/handle.ts). It is apart
 * from the table of methods, which every web page loads.
 */
import { Op } from './methods.js';

export const SERVED_BY: Readonly<Record<number, string>> = {
  [Op.store.keys]: 'keysInSteps',
  [Op.register.get]: 'lazyGet',
  [Op.register.values]: 'listValues',
  [Op.set.values]: 'listValues',
  [Op.log.last]: 'listLast',
  [Op.log.since]: 'lazySince',
  [Op.map.get]: 'lazyGet',
  [Op.map.fields]: 'listFields',
  [Op.map.entries]: 'listEntries',
  [Op.sorted.top]: 'listTop',
  [Op.sorted.range]: 'listRange',
  [Op.sorted.rangeByScore]: 'listByScore',
  [Op.presence.members]: 'listPage',
  [Op.doc.apply]: 'applyInSteps',
  [Op.doc.json]: 'toJsonInSteps',
  [Op.doc.update]: 'updateInSteps',
  [Op.list.get]: 'lazyGet',
  [Op.list.values]: 'listValues',
  [Op.list.range]: 'listRange',
  [Op.stream.get]: 'lazyGet',
  [Op.stream.since]: 'lazySince',
  [Op.stream.last]: 'listLast',
};
