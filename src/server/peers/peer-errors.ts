import type { IncomingHttpHeaders } from 'node:http';

/** Response bodies that tell a peer why its request was refused. */
export const REFUSALS = {
  incompatibleVersion: 'incompatible version',
  clusterIdMismatch: 'cluster ID mismatch',
  otherHistory: 'the data belongs to another history of the cluster',
} as const;

/** Thrown if a peer reports that this member was removed from the cluster. The member must stop. */
export class RefusedAsRemovedError extends Error {
  override readonly name = 'RefusedAsRemovedError';

  constructor() {
    super('the member has been permanently removed from the cluster');
  }
}

/** Thrown if a peer refuses a request because of this member's version or cluster id. */
export class IncompatiblePeerError extends Error {
  override readonly name = 'IncompatiblePeerError';
  readonly remoteClusterId: string;

  constructor(reason: string, headers: IncomingHttpHeaders) {
    super(reason);
    this.remoteClusterId = String(headers['x-etcd-cluster-id'] ?? '');
  }
}

/** Converts a response with status 412 into an error. */
export function preconditionError(body: string, headers: IncomingHttpHeaders): Error {
  const reason = body.replace(/\n$/, '');
  if (reason === REFUSALS.incompatibleVersion || reason === REFUSALS.clusterIdMismatch) {
    return new IncompatiblePeerError(reason, headers);
  }
  return new Error(`unhandled error ${JSON.stringify(reason)} when precondition failed`);
}
