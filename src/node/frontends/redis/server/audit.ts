/**
 * Writes the administrative commands of Redis clients to the audit log, such as CONFIG SET, CLIENT KILL and FUNCTION
 * LOAD. Commands of clients without credentials are omitted, because the node executes none of them.
 */
import { MerganserError } from '../../../../base/error.js';
import { logAction } from '../../../runtime/audit.js';
import type { Context } from '../execution/command.js';
import type { NamedCommand } from '../execution/command-table.js';

/** Administrative commands that are not logged: they change nothing, and monitoring programs repeat them. */
const READ_ONLY: ReadonlySet<string> = new Set(['client|list', 'slowlog|get', 'slowlog|len']);

/**
 * Logs a command if it is administrative.
 * @param error why the command failed; undefined if it succeeded
 */
export function auditCommand({ client, server }: Context, { name, command }: NamedCommand, error?: unknown): void {
  const isAudited = command.isAdministrative === true && !READ_ONLY.has(name);
  if (!isAudited || !client.isAuthenticated) return;
  // The audit log contains addresses without a port.
  const from = client.connection.address.replace(/:\d+$/, '');
  const requester = { by: client.permissions.owner, from };
  // Other errors, such as Redis error replies, have no Merganser code and are logged as BAD_ARGUMENT.
  const code = error instanceof MerganserError ? error.code : 'BAD_ARGUMENT';
  // The subcommand `config|set` is logged as CONFIG SET.
  const action = name.replace('|', ' ').toUpperCase();
  logAction(server.service.log, action, requester, error === undefined ? undefined : code);
}
