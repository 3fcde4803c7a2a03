import { expect, it, vi } from 'vitest';
import { AwaitedMembers } from '../../../src/node/cluster/awaited-members.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import type { Disk } from '../../../src/node/storage/disk.js';
import { MemberFile } from '../../../src/node/storage/member-file.js';
import type { Membership } from '../../../src/sync/membership/membership.js';
import type { SavedTable } from '../../../src/sync/membership/saved-members.js';
import { Random } from '../../../src/testing/random.js';
import { Lab, type LabNode, pair } from '../../sync/lab.js';
import { FailingDisk } from './failing-disk.js';

const { membership } = pair().a.replicator;

function fileOn(disk: Disk): MemberFile {
  return new MemberFile(disk, silentLog, () => false);
}

it('holds back messages until a new member is on disk', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  const file = fileOn(disk);
  await new Promise<void>((saved) => {
    expect(file.ensureSaved(membership, 0, saved)).toBe(false);
  });
  expect(file.ensureSaved(membership, 0, () => undefined)).toBe(true);
  expect(await MemberFile.read(disk)).toMatchObject({ node: 'a', complete: true, rows: [{ node: 'b' }] });
});

it('does not hold up a node whose disk fails or hangs', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  const create = vi.spyOn(disk, 'create');
  create.mockRejectedValueOnce(new Error('ENOSPC'));
  const file = fileOn(disk);
  await new Promise<void>((saved) => {
    file.ensureSaved(membership, 0, saved);
  });
  expect(file.ensureSaved(membership, 4999, () => undefined)).toBe(true);
  create.mockReturnValueOnce(new Promise(() => undefined));
  expect(file.ensureSaved(membership, 5000, () => undefined)).toBe(false);
  expect(file.ensureSaved(membership, 7000, () => undefined)).toBe(true);
});

/** Restarts the node `a` with a saved table, alone. */
function restartWith(saved: SavedTable, joining: boolean): Membership {
  const lab = new Lab();
  const { membership: restarted } = lab.start('a', { incarnation: 900, joining, isFirst: () => false }).replicator;
  restarted.savedMembers.load(saved);
  lab.run(100);
  return restarted;
}

it('keeps the members that a restarted node has not met yet, in case it crashes again', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  const restarted = restartWith(membership.savedMembers.tableToSave, true);
  await new Promise<void>((saved) => {
    fileOn(disk).ensureSaved(restarted, 0, saved);
  });
  expect(await MemberFile.read(disk)).toMatchObject({ incarnation: 900, complete: true, rows: [{ node: 'b' }] });
});

it('keeps the saved members waiting if the member table has no room for them', () => {
  const lab = new Lab();
  const { membership: restarted } = lab.start('a', { incarnation: 900, isFirst: () => false }).replicator;
  restarted.savedMembers.load(membership.savedMembers.tableToSave);
  while (restarted.table.room > 0) restarted.table.put({ ...membership.own, node: `n${restarted.table.size}` }, 0);
  lab.run(100);
  expect(restarted.savedMembers.unmet).toMatchObject([{ node: 'b' }]);
});

it('lets a restarted node miss its saved members in a barrier, also if it was declared the first node', () => {
  const lab = new Lab();
  const { replicator, store } = lab.start('a', { incarnation: 900, isFirst: () => true });
  replicator.membership.savedMembers.load({ ...membership.savedMembers.tableToSave, complete: false });
  const regions = [membership.table.get('b')?.region];
  expect(replicator.barriers.begin().missing(store.replica.vv)).toEqual(regions);
  lab.run(100);
  expect(replicator.barriers.begin().missing(store.replica.vv)).toEqual(regions);
});

/** Restarts the node `a` alone, in a cluster without bootstrap that had the member `b`. */
function restartWithoutBootstrap(temporary: boolean): { lab: Lab; a: LabNode } {
  const lab = new Lab();
  const a = lab.start('a', { incarnation: 900, isFirst: () => false, downAfterMs: 500, temporaryMs: 1000 });
  const rows = membership.savedMembers.tableToSave.rows.map((row) => ({ ...row, temporary }));
  a.replicator.membership.savedMembers.load({ complete: false, forgotten: 0, rows });
  lab.run(100);
  return { lab, a };
}

it('reports a saved member with a generated name for a limited time, and removes expired keys meanwhile', () => {
  const { lab, a } = restartWithoutBootstrap(true);
  const missing = (): readonly string[] => a.replicator.barriers.begin().missing(a.store.replica.vv);
  expect(a.store.replica.cluster.horizon('linked')).toBeDefined();
  expect(missing()).toEqual(['region of b']);
  lab.run(1000);
  expect(missing()).toEqual([]);
});

it.each([true, false])('limits the wait for the data of a saved member if its name is generated (%s)', (temporary) => {
  const lab = new Lab();
  const a = lab.start('a', { incarnation: 900, joining: true, isFirst: () => false, temporaryMs: 1000 });
  const rows = membership.savedMembers.tableToSave.rows.map((row) => ({ ...row, temporary }));
  a.replicator.membership.savedMembers.load({ complete: true, forgotten: 0, rows });
  const file = fileOn(new FailingDisk(Random.seeded(1)));
  file.awaited = rows;
  const awaited = new AwaitedMembers(a.replicator.membership, file);
  lab.run(500);
  expect(awaited.fromEarlierRun).toEqual(['b']);
  lab.run(1000);
  expect(awaited.fromEarlierRun).toEqual(temporary ? [] : ['b']);
  expect(a.replicator.membership.savedMembers.tableToSave.rows).toEqual(rows);
});

it('lets an operator evict a saved member without force once it is down, and saves the eviction', () => {
  const { lab, a } = restartWithoutBootstrap(false);
  const restarted = a.replicator.membership;
  const evict = (): unknown => restarted.evict('b', false, lab.now);
  expect(evict).toThrow(expect.objectContaining({ code: 'MEMBER_ALIVE' }));
  lab.run(1000);
  expect(restarted.savedMembers.unmetMembers(lab.now)).toMatchObject([{ node: 'b', down: true }]);
  evict();
  expect(restarted.savedMembers.tableToSave).toMatchObject({ complete: false, rows: [{ state: 'evicted' }] });
});

it('does not evict a running node because of a saved eviction, since it may have writes that no other node has', () => {
  const { lab, a, b } = pair();
  lab.cut(a, b);
  a.replicator.membership.evict('b', true, lab.now);
  b.replicator.membership.evict('a', true, lab.now);
  b.store.register('only b').set(1);
  lab.kill(a);
  const again = lab.start('a', { incarnation: 900, joining: true, isFirst: () => false });
  again.replicator.membership.savedMembers.load(a.replicator.membership.savedMembers.tableToSave);
  lab.link(again, b);
  lab.run(3000);
  expect([b.store.isFenced, again.store.register('only b').get()]).toEqual([false, 1]);
});

it('lets a restarted node wait for a member that is older than the forgotten ones', () => {
  const restarted = restartWith({ ...membership.savedMembers.tableToSave, forgotten: 500 }, false);
  expect([restarted.own.complete, restarted.table.get('b')?.incarnation]).toEqual([true, 1]);
});
