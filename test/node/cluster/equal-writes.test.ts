/** Writes that change nothing at their node, while another region deletes the document. */
import { expect, it } from 'vitest';
import { createNode } from '../../../src/node/index.js';
import { Lab } from '../../sync/lab.js';
import { aFolder, atTheEnd, urlOf } from '../nodes.js';

const PHONE = { contact: 'sip:ann', agent: 'yealink', state: 'up', at: 1 };
const phones = ({ store }) => store.collection('phones');

it('an update without a change does not revive a document that is deleted in a network partition', () => {
  const lab = new Lab();
  const [us, eu] = [lab.start('us'), lab.start('eu')];
  lab.link(us, eu);
  lab.run(300, 50);
  for (const id of ['updated', 'set']) phones(eu).set(id, PHONE);
  lab.run(1000, 50);
  lab.cut(us, eu);
  for (const id of ['updated', 'set']) phones(us).delete(id);
  phones(eu).update('updated', { state: 'up' });
  phones(eu).set('set', PHONE);
  lab.link(us, eu);
  lab.run(500, 50);
  expect([phones(us).get('updated'), phones(us).get('set')]).toEqual([undefined, PHONE]);
});

it('a set survives whole at a node that has restarted during the network partition', async () => {
  const [usData, euData] = [await aFolder(), await aFolder()];
  // Without `bootstrap`, a node knows the members only from its folder until it meets them.
  const start = async (region: string, data: string, join: string[] = []) => {
    const times = { settleMs: 0, returnMs: 0, stopMs: 0 };
    const node = await createNode({ region, node: region, listen: '127.0.0.1:0', data, join, ...times });
    atTheEnd(() => node.close());
    await node.ready();
    return node;
  };
  const first = await start('us', usData);
  const second = await start('eu', euData, [urlOf(first)]);
  phones(first).set('ann', PHONE);
  await second.waitFor(first.store.token());
  await Promise.all([first.close(), second.close()]);

  const alone = await start('eu', euData);
  phones(alone).set('ann', { ...PHONE, at: 2 });
  await alone.close();
  const us = await start('us', usData);
  phones(us).delete('ann');
  const eu = await start('eu', euData, [urlOf(us)]);
  await us.waitFor(eu.store.token());
  expect(phones(us).get('ann')).toEqual({ ...PHONE, at: 2 });
});
