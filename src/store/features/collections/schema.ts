/**
 * Checks documents with a validator of the application, through the interface that Zod, Valibot, ArkType and others
 * share (https://standardschema.dev).
 */
import { describeValue, withoutUndefined, wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Result<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** A validator that follows Standard Schema, version 1. It returns a `T`, and also accepts an `Input`. */
export interface StandardSchema<T, Input = never> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => Result<T> | PromiseLike<Result<T>>;
    /** Only for inferring `Input`. The alternative `object` lets a caller specify `T` without specifying `Input`. */
    readonly types?: { readonly input: Input } | object | undefined;
  };
}

/** Returns `schema` if it implements Standard Schema. Errors: BAD_ARGUMENT. */
export function checkSchema<T>(schema: StandardSchema<T>): StandardSchema<T> {
  if (typeof (schema as StandardSchema<T> | null)?.['~standard']?.validate === 'function') return schema;
  throw wrongSchema(schema);
}

function wrongSchema(schema: unknown): MerganserError {
  return wrongArgument('schema must be a synchronous Standard Schema', schema);
}

/**
 * Validates a document, and returns the validator's output, which may have converted values. Errors: BAD_VALUE, which
 * lists the issues.
 * @param isRefused selects the issues that count as errors. If there are issues but none counts, the validator has no
 *   output, so the document is returned unchanged
 */
export function validate<T>(
  schema: StandardSchema<T>,
  key: string,
  document: unknown,
  isRefused: (issue: Issue) => boolean = () => true,
): T {
  const result = resultOf(schema, document);
  if (result.issues === undefined) return result.value;
  const issues = result.issues.filter(isRefused);
  if (issues.length === 0 && result.issues.length > 0) return document as T;
  throw new MerganserError('BAD_VALUE', `${describeValue(key)} is not valid: ${issues.map(describeIssue).join('; ')}`);
}

/**
 * Checks a document as it will be after some changes. Returns the changes as the validator converts them, without the
 * fields that it strips. Errors: those of `validate`.
 * @param mayStayInvalid tolerates issues that the document already had in fields that do not change. `take`, which
 *   claims the next document of a queue, needs this: another program or a merge may have made that document invalid,
 *   and refusing it would block the queue. If an issue is tolerated, the changes are returned unconverted
 */
export function validateChanges<T extends object>(
  schema: StandardSchema<T>,
  key: string,
  document: object,
  changes: Partial<T>,
  mayStayInvalid?: true,
): Partial<T> {
  let oldIssues: readonly string[] | undefined;
  // An issue is new if it concerns a changed field, or if the document did not have it before the changes.
  const isNew = (issue: Issue): boolean => {
    const field = pathOf(issue)[0] as string;
    if (Object.hasOwn(changes, field)) return true;
    oldIssues ??= resultOf(schema, document).issues?.map(describeIssue) ?? [];
    return !oldIssues.includes(describeIssue(issue));
  };
  // Without `mayStayInvalid`, this is undefined, and `validate` refuses every issue.
  const isRefused = mayStayInvalid && isNew;
  const valid = validate(schema, key, withoutUndefined({ ...document, ...changes }), isRefused);
  return Object.fromEntries([
    // A change to `undefined` removes a field. The validator has not seen these removals, so add them back.
    ...Object.entries(changes).filter(([, value]) => value === undefined),
    ...Object.entries(valid).filter(([field]) => Object.hasOwn(changes, field)),
  ]) as Partial<T>;
}

/** Runs the validator. Errors: BAD_ARGUMENT if it is asynchronous. */
function resultOf<T>(schema: StandardSchema<T>, document: unknown): Result<T> {
  const result = schema['~standard'].validate(document);
  if (!('then' in result)) return result;
  throw wrongSchema(schema);
}

/** The path to the value that has the issue, such as `['customer', 'city']`. */
function pathOf({ path = [] }: Issue): string[] {
  return path.map((step) => String(typeof step === 'object' ? step.key : step));
}

function describeIssue(issue: Issue): string {
  const steps = pathOf(issue);
  return steps.length === 0 ? issue.message : `${steps.join('.')}: ${issue.message}`;
}
