import type { RpcCaller } from '../../src/client/caller.js';
import {
  Compare,
  Compare_CompareTarget,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { type Call, isLinearizable } from '../sim/linearizability.js';

/** An operation on one key. Every written value is unique; '' stands for a missing key. */
export interface RegisterOperation {
  readonly key: string;
  /** Write only if the key has this value. */
  readonly expected?: string | undefined;
  readonly written?: string | undefined;
}

/** The response to an operation. */
export interface RegisterAnswer {
  readonly revision: number;
  /** The value that was read instead of a write; undefined after a write. */
  readonly read?: string | undefined;
}

export type RegisterCall = Call<
  RegisterOperation & { readonly answer?: RegisterAnswer | undefined }
>;

/** Carries out a put, a linearizable get or a compare-and-swap. */
export async function sendRegisterOperation(
  caller: RpcCaller,
  { key: text, expected, written }: RegisterOperation,
  timeoutMillis: number,
): Promise<RegisterAnswer> {
  const { kv } = SERVICES;
  const key = Buffer.from(text);
  const options = { timeoutMillis, expected: 'any' } as const;
  if (written === undefined) {
    const { header, kvs } = await caller.call(kv.range, { key }, options);
    return { revision: header?.revision ?? 0, read: kvs[0]?.value.toString() ?? '' };
  }
  const put = PutRequest.create({ key, value: Buffer.from(written) });
  if (expected === undefined) {
    return { revision: (await caller.call(kv.put, put, options)).header?.revision ?? 0 };
  }
  const targetUnion = { $case: 'value', value: Buffer.from(expected) } as const;
  const request = TxnRequest.create({
    compare: [Compare.create({ key, target: Compare_CompareTarget.VALUE, targetUnion })],
    success: [{ request: { $case: 'requestPut', value: put } }],
    failure: [{ request: { $case: 'requestRange', value: RangeRequest.create({ key }) } }],
  });
  const { header, responses } = await caller.call(kv.txn, request, options);
  const response = responses[0]?.response;
  const found = response?.$case === 'responseRange' ? response.value.kvs : undefined;
  return { revision: header?.revision ?? 0, read: found && (found[0]?.value.toString() ?? '') };
}

/**
 * Returns the keys whose calls are not linearizable.
 * @param stored all values that the keys have ever had. A call without an answer has taken effect
 *   if its value is among them, and is left out otherwise.
 */
export function unlinearizableKeys(
  calls: readonly RegisterCall[],
  stored: ReadonlySet<string>,
): string[] {
  const effective = calls.filter(
    ({ content: { answer, written } }) => answer !== undefined || stored.has(written ?? '?'),
  );
  const keys = [...new Set(effective.map(({ content }) => content.key))];
  return keys.filter(
    (key) =>
      !isLinearizable(
        effective.filter(({ content }) => content.key === key),
        {
          initial: '',
          show: (value) => value,
          step(value, { expected, written, answer }) {
            if (answer?.read !== undefined) {
              return answer.read === value && value !== expected ? value : undefined;
            }
            return expected === undefined || expected === value ? written : undefined;
          },
        },
      ),
  );
}
