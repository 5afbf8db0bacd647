import { encodeMember, type Member } from './member.js';

/** Encodes the context of a change that adds a member. */
export function additionContext(member: Member): Buffer {
  return Buffer.from(encodeMember(member));
}

/**
 * Encodes the context of a change to a member's peer URLs. etcd omits `isLearner` from this
 * context, so an updated learner loses its flag on etcd's members. This server includes the flag,
 * so that the learner keeps it on etcd's members too. An empty list is written as null, as Go
 * encodes a nil slice.
 */
export function updateContext(
  { id, isLearner }: Pick<Member, 'id' | 'isLearner'>,
  peerUrls: readonly string[],
): Buffer {
  if (peerUrls.length === 0) {
    return Buffer.from(`{"id":${id},"peerURLs":null${isLearner ? ',"isLearner":true' : ''}}`);
  }
  return Buffer.from(encodeMember({ id, peerUrls, isLearner, name: '', clientUrls: [] }));
}

/** Encodes the context that marks an add-voter change as the promotion of a learner. */
export function promotionContext(id: bigint): Buffer {
  return Buffer.from(`{"id":${id},"peerURLs":null,"isPromote":true}`);
}
