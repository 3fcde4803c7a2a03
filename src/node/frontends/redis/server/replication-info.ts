/** The role of a node in the words of INFO and HELLO. Replication has no offsets here, so they are 0. */
import type { Client } from '../connections/client.js';
import type { Role, Sentinel } from './sentinel.js';

type Fields = Record<string, string | number>;

export function shownRole(sentinel: Sentinel, client: Client): Role {
  // StackExchange.Redis would refuse to send writes to a replica, although every node accepts them.
  const needsMaster = client.library.startsWith('SE.Redis') || client.name.includes('(SE.Redis-');
  const role = sentinel.roleFor(client);
  return needsMaster && role.name === 'slave' ? { name: 'master', replicas: [] } : role;
}

export function replicationFields(sentinel: Sentinel, client: Client): Fields {
  const role = shownRole(sentinel, client);
  if (role.name === 'slave') {
    const [host, port] = role.master ?? ['?', 0];
    return {
      role: 'slave',
      master_host: host,
      master_port: port,
      master_link_status: role.isLinked ? 'up' : 'down',
      master_sync_in_progress: 0,
      slave_repl_offset: 0,
      slave_priority: 100,
      slave_read_only: 0,
      connected_slaves: 0,
      master_repl_offset: 0,
    };
  }
  const fields: Fields = { role: 'master', connected_slaves: role.replicas.length };
  for (const [i, { address }] of role.replicas.entries())
    fields[`slave${i}`] = `ip=${address[0]},port=${address[1]},state=online,offset=0,lag=0`;
  return { ...fields, master_repl_offset: 0 };
}

export function sentinelFields(sentinel: Sentinel, client: Client, hasMaster: boolean): Fields {
  const state = `status=${hasMaster ? 'ok' : 'odown'},address=${sentinel.masterFor(client).address.join(':')}`;
  const counts = `slaves=${sentinel.replicasFor(client).length},sentinels=${sentinel.otherSentinelsFor(client).length + 1}`;
  return { sentinel_masters: 1, sentinel_tilt: 0, master0: `name=${sentinel.name},${state},${counts}` };
}
