import type { MembershipAdmin } from '../../member/admin/membership-admin.js';
import type { LocalMember } from '../../member/local-member.js';
import type { Member } from '../../member/membership/member.js';
import { wireMember } from '../../member/membership/member.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { parseMemberUrl } from '../../protocol/net/urls.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { type Callers, tokenOf } from './callers.js';
import { unaryMethod } from './methods.js';

export interface ClusterServiceOptions {
  readonly member: Pick<LocalMember, 'cluster' | 'header' | 'linearizableRead'>;
  readonly membership: MembershipAdmin;
  readonly callers: Callers;
}

/** The service etcdserverpb.Cluster. As in etcd, its response headers contain no revision. */
export function clusterService(options: ClusterServiceOptions): RpcMethod[] {
  const { member, membership, callers } = options;
  const { cluster: definitions } = SERVICES;
  const answer = (members: readonly Member[]) => ({
    header: member.header(0),
    members: members.map(wireMember),
  });
  return [
    unaryMethod(definitions.memberList, async ({ linearizable }, context) => {
      await callers.known(context);
      if (linearizable) await member.linearizableRead();
      return answer(member.cluster.members());
    }),
    unaryMethod(definitions.memberAdd, async ({ peerURLs, isLearner }, context) => {
      // Like etcd, check the URLs before the permission.
      const peerUrls = urlTexts(peerURLs);
      await callers.admin(context);
      const added = await membership.add(peerUrls, isLearner);
      return { ...answer(added.members), member: wireMember(added.member) };
    }),
    unaryMethod(definitions.memberRemove, async ({ ID }, context) => {
      await callers.admin(context);
      return answer(await membership.remove(ID));
    }),
    unaryMethod(definitions.memberUpdate, async ({ ID, peerURLs }, context) => {
      await callers.admin(context);
      // Like etcd, do not validate or normalize these URLs. That is done only when a member is
      // added.
      return answer(await membership.update(ID, peerURLs));
    }),
    unaryMethod(definitions.memberPromote, async ({ ID }, context) => {
      await callers.admin(context);
      return answer(await membership.promote(ID, tokenOf(context), context.signal));
    }),
  ];
}

/** @throws EtcdError MemberBadURLs */
function urlTexts(urls: readonly string[]): string[] {
  if (urls.length === 0) throw etcdError('MemberBadURLs');
  try {
    return urls.map((url) => parseMemberUrl(url).text);
  } catch {
    throw etcdError('MemberBadURLs');
  }
}
