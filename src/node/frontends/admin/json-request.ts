/** Reads and validates JSON request bodies, and turns errors into problem documents (`application/problem+json`). */
import type { Context, MiddlewareHandler } from 'hono';
import { isPlainObject, wrongArgument } from '../../../base/argument.js';
import { type ErrorCode, MerganserError } from '../../../base/error.js';
import { checkKnown } from '../../../base/known-options.js';
import { problem } from '../../http/problem.js';

/** The HTTP status by error code. All other codes get 400. */
const STATUS: Readonly<Partial<Record<ErrorCode, 400 | 404 | 409>>> = { NOT_FOUND: 404, MEMBER_ALIVE: 409 };

type Fields = Readonly<Record<string, unknown>>;

/** The types of the fields of a body, as `typeof` names them. A question mark allows omitting the field. */
type FieldTypes = Readonly<Record<string, `${'string' | 'number' | 'boolean' | 'object'}${'' | '?'}`>>;

/**
 * Parses the body as a JSON object, and caches it in the context for later calls and the audit log. A malformed body
 * yields an empty object and sets `isMalformed` in the context, so that `withFields` refuses the request.
 */
export async function readJsonBody(c: Context): Promise<Fields> {
  const cached = c.get('body') as Fields | undefined;
  if (cached !== undefined) return cached;
  const text = await c.req.raw.text().catch(() => '');
  const fields = text === '' ? {} : parseObject(text);
  c.set('isMalformed', fields === undefined);
  c.set('body', fields ?? {});
  return fields ?? {};
}

function parseObject(text: string): Fields | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isPlainObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/**
 * A middleware that validates the body against `types`. It refuses unknown fields and all query parameters: if they
 * were ignored, a wrong name like `{"expires": 60000}` would create a token that never expires. The field `recipient`,
 * which names the intended node, is always allowed; admin.ts checks it.
 */
export function withFields(types: FieldTypes): MiddlewareHandler {
  return async (c, next) => {
    const { recipient: _, ...fields } = await readJsonBody(c);
    try {
      if (c.get('isMalformed') === true) throw new MerganserError('BAD_ARGUMENT', 'the body must be a JSON object');
      // `checkKnown` throws for any name that its second argument lacks, so `{}` refuses every query parameter.
      checkKnown<object>({ ...c.req.query() }, {}, 'parameter');
      checkKnown(fields, types, 'field');
      for (const [name, type] of Object.entries(types)) {
        const value = fields[name];
        const isOptional = type.endsWith('?');
        const expected = type.replace('?', '');
        const isValid = value === undefined ? isOptional : typeof value === expected;
        if (!isValid) throw wrongArgument(`the field ${name} must have the type ${expected}`, value);
      }
    } catch (error) {
      return problem('BAD_ARGUMENT', 400, (error as MerganserError).message);
    }
    await next();
    return undefined;
  };
}

/** Answers with the result of `work`, or with its error as a problem document. */
export function answerWithProblems(work: () => Response): Response {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof MerganserError)) throw error;
    return problem(error.code, STATUS[error.code] ?? 400, error.message);
  }
}

/** Answers with the result of an action once it has ended, or with the error. */
export async function answerAfter(change: Promise<object>): Promise<Response> {
  const result = await change.catch((error: unknown) => error);
  return answerWithProblems(() => {
    if (result instanceof Error) throw result;
    return result instanceof Response ? result : Response.json(result);
  });
}
