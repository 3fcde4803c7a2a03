/**
 * Translates the requests for leases and their members:
 *
 *   GET /v1/leases?prefix=TEXT
 *   PUT /v1/leases/NAME?ttl=10s                  DELETE /v1/leases/NAME
 *   PUT /v1/presences/KEY/MEMBER?lease=NAME      DELETE /v1/presences/KEY/MEMBER
 */
import { checkKnown, NO_OPTIONS } from '../../../base/known-options.js';
import { MerganserError } from '../../../base/error.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { decodeLimited } from '../../../base/limited-decoding.js';
import { Op } from '../../../protocol/methods.js';
import { operationOf } from '../../../protocol/operation-codec.js';
import { type Address, refuseParameters } from '../../http/address.js';
import { Target } from '../../service/target.js';
import { type Command, expiryIn, operandFromBody } from './command.js';
import { MethodRefused, type Verb } from './resources.js';

/** Errors: BAD_ARGUMENT. */
export function readLeases({ key, parameters }: Address): Command {
  if (key !== undefined) throw new MerganserError('BAD_ARGUMENT', 'list leases with GET /v1/leases?prefix=NAME');
  checkKnown(Object.fromEntries(parameters), { prefix: true }, 'parameter');
  const operation = operationOf(Op.store.leases, [parameters.get('prefix') ?? '']);
  return { target: new Target('register', '', NO_OPTIONS), operation, hasNoKey: true };
}

/** Undefined for any other request. Errors: BAD_ARGUMENT. */
export function leaseCommand(verb: Verb, address: Address, body: unknown): Command | undefined {
  const { resource, key = '', element, parameters } = address;
  const command = (code: number, operands: unknown[]): Command => {
    refuseParameters(parameters, ['durable']);
    return { target: new Target('presence', key, NO_OPTIONS), operation: operationOf(code, operands) };
  };
  if (resource === 'leases') {
    const remedy =
      'send PUT /v1/leases/NAME?ttl=10s without a body, or DELETE; a slash within the name is written as %2F';
    if (verb !== 'PUT' && verb !== 'DELETE') throw new MethodRefused(verb, ['PUT', 'DELETE'], remedy);
    const ms = verb === 'PUT' ? expiryIn(parameters)?.ttl : 0;
    if (ms === undefined || element !== undefined || body !== undefined)
      throw new MerganserError('BAD_ARGUMENT', remedy);
    return command(Op.store.lease, [ms]);
  }
  if (resource !== 'presences' || element === undefined) return undefined;
  if (verb === 'DELETE') return command(Op.store.leaveLeased, [element]);
  const lease = parameters.get('lease');
  if (verb !== 'PUT' || !parameters.delete('lease')) return undefined;
  const meta = body === undefined ? {} : operandFromBody(body, 'value');
  return command(Op.store.joinLeased, [element, { lease, meta: EncodedValue.is(meta) ? decodeLimited(meta) : meta }]);
}
