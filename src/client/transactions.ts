import {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
  TxnRequest,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { type BytesInput, bytesOf, requestOf, type TextFields } from './request-fields.js';

/** The properties of a key that a transaction can compare, with the types of their values. */
export interface ComparedProperties {
  /** Number of writes of the key, including its creation; 0 if it does not exist. */
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly value: BytesInput;
  readonly lease: bigint;
}

export type CompareOperator = '=' | '!=' | '<' | '>';

const RESULTS: Readonly<Record<CompareOperator, Result>> = {
  '=': Result.EQUAL,
  '!=': Result.NOT_EQUAL,
  '<': Result.LESS,
  '>': Result.GREATER,
};

const TARGETS: Readonly<Record<keyof ComparedProperties, Target>> = {
  version: Target.VERSION,
  createRevision: Target.CREATE,
  modRevision: Target.MOD,
  value: Target.VALUE,
  lease: Target.LEASE,
};

/**
 * Returns a condition of a transaction: `compare('lock', 'version', '=', 0)` is true if the key does
 * not exist.
 * @param rangeEnd if given, the condition must be true for all keys from `key` up to `rangeEnd`
 */
export function compare<Property extends keyof ComparedProperties>(
  key: BytesInput,
  property: Property,
  operator: CompareOperator,
  value: ComparedProperties[Property],
  rangeEnd: BytesInput = '',
): Compare {
  const isBytes = typeof value === 'string' || value instanceof Uint8Array;
  return Compare.create({
    key: bytesOf(key),
    target: TARGETS[property],
    result: RESULTS[operator],
    // The cast is safe: the signature ties the type of `value` to `property`.
    targetUnion: {
      $case: property,
      value: isBytes ? bytesOf(value) : value,
    } as Compare['targetUnion'],
    rangeEnd: bytesOf(rangeEnd),
  });
}

/** The operations of a transaction. They take the same requests as the methods of the client. */
export const operation = {
  range: (request: TextFields<RangeRequest>): RequestOp => ({
    request: {
      $case: 'requestRange',
      value: RangeRequest.create(requestOf<RangeRequest>(request)),
    },
  }),
  put: (request: TextFields<PutRequest>): RequestOp => ({
    request: { $case: 'requestPut', value: PutRequest.create(requestOf<PutRequest>(request)) },
  }),
  deleteRange: (request: TextFields<DeleteRangeRequest>): RequestOp => ({
    request: {
      $case: 'requestDeleteRange',
      value: DeleteRangeRequest.create(requestOf<DeleteRangeRequest>(request)),
    },
  }),
  txn: (request: Partial<TxnRequest>): RequestOp => ({
    request: { $case: 'requestTxn', value: TxnRequest.create(request) },
  }),
} as const;
