import { GrpcCode, RpcError } from '../../../../protocol/proto/errors.js';
import { SERVICES } from '../../../../protocol/proto/services.js';
import { revisionOf } from '../../../audit/response-revision.js';
import type { KvCall } from './kv-call.js';

/** How many times a read is repeated per endpoint before the members count as outdated. */
const ATTEMPTS_PER_ENDPOINT = 5;

const { range, txn } = SERVICES.kv;

/** The highest revision in any response to a read or a transaction so far. */
export class NewestRevision {
  #value = 0;

  get value(): number {
    return this.#value;
  }

  note(revision: number): void {
    this.#value = Math.max(this.#value, revision);
  }
}

/**
 * Repeats a read if its response has a lower revision than an earlier response, because the member
 * that answered is behind. Transactions are repeated, too. This is safe, because the response to a
 * transaction with writes never has a lower revision than an earlier response.
 */
export function orderedReads(
  next: KvCall,
  endpointCount: () => number,
  newest: NewestRevision,
): KvCall {
  return async (path, request, context) => {
    if (path !== range.path && path !== txn.path) return next(path, request, context);
    const expected = newest.value;
    for (let attempt = 0; attempt <= ATTEMPTS_PER_ENDPOINT * endpointCount(); attempt++) {
      const response = await next(path, request, context);
      const revision = revisionOf(response);
      if (revision < expected) continue;
      newest.note(revision);
      return response;
    }
    throw new RpcError(
      GrpcCode.Unknown,
      'etcdclient: no cluster members have a revision higher than the previously received revision',
    );
  };
}
