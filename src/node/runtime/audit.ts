/**
 * Writes the audit log: one line for each administrative action, with its requester and its outcome. The field `audit`
 * names the action, so that log collectors can select these lines. http/audit.ts logs the requests over HTTP.
 */
import type { NodeLog } from './log.js';

export interface AuditContext {
  /** Names the requester of the action. */
  readonly by: string;
  /** The network address of the requester. */
  readonly from?: string | undefined;
  /** The member or token that the action concerns. */
  readonly subject?: string;
}

/** Logs an action. @param errorCode the code of the error if the action failed; undefined if it succeeded */
export function logAction(log: NodeLog, action: string, context: AuditContext, errorCode?: unknown): void {
  const line = { audit: action, ...context };
  if (errorCode === undefined) log.info(line, `administration: ${action}`);
  else log.warn({ ...line, code: errorCode }, `refused administration: ${action}`);
}

/** Performs an action for the application that embeds the node, and logs it with its outcome. */
export function auditCall<T>(log: NodeLog, action: string, perform: () => T, subject?: string): T {
  const context = { by: 'the application', ...(subject !== undefined && { subject }) };
  const succeeded = (): void => logAction(log, action, context);
  const failed = (error: unknown): void =>
    logAction(log, action, context, (error as { readonly code?: string }).code ?? 'INTERNAL_ERROR');
  try {
    const result = perform();
    if (result instanceof Promise) void result.then(succeeded, failed);
    else succeeded();
    return result;
  } catch (error) {
    failed(error);
    throw error;
  }
}
