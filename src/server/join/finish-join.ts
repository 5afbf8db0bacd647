import { parseEndpoints } from '../../client/endpoint.js';
import { MembershipAdmin } from '../../member/admin/membership-admin.js';
import type { LocalMember } from '../../member/local-member.js';
import type { JoinConfig } from '../config/join-config.js';
import { type AttemptOptions, untilSuccess } from './attempts.js';
import { type EndpointClients, noContact } from './endpoint-clients.js';
import { describe } from './next-step.js';

export interface FinishOptions extends AttemptOptions {
  readonly join: JoinConfig;
  /** A member that serves clients. */
  readonly member: LocalMember;
  readonly clients: EndpointClients;
}

/** Has a learner promoted once it keeps up with the leader. Tries until the signal is aborted. */
export async function becomeVoter(options: FinishOptions): Promise<void> {
  const { member, clients, clock, logger } = options;
  if (!member.isLearner) return;
  await untilSuccess(options, 'this member is not promoted yet', async () => {
    const begun = clock.monotonicMillis();
    // The read ends when everything that was committed before it has been applied here.
    await member.linearizableRead();
    if (!member.isLearner) return;
    if (clock.monotonicMillis() - begun > member.electionMillis) {
      throw new Error('it is still catching up with the leader');
    }
    const survey = await clients.survey(promotionEndpoints(options));
    const contact = survey.contacts.find(({ clusterId }) => clusterId === member.cluster.id);
    if (contact === undefined) throw noContact(survey);
    await contact.client.cluster.memberPromote(
      member.cluster.localMemberId,
      clients.bounds(contact),
    );
  });
  logger.info('this member has been promoted to a voter');
}

/**
 * Removes a member, after taking the leadership from it. Tries until the signal is aborted. This
 * member proposes the change itself, because the endpoints may name only the old one.
 */
export async function removeReplaced(options: FinishOptions, id: bigint): Promise<void> {
  const { member, logger } = options;
  const { cluster } = member;
  // The majority is checked even with `--strict-reconfig-check=false`.
  const admin = new MembershipAdmin({ member, isStrict: true });
  await untilSuccess(options, 'the old member is not removed yet', async () => {
    await member.linearizableRead();
    const old = cluster.member(id);
    if (old === undefined) return;
    if (member.leaderId === id) await member.transferLeadership(cluster.localMemberId);
    await admin.remove(id);
    logger.info('removed the old member', { member: describe(old) });
  });
}

/**
 * Adds the leader's client URLs to the endpoints: with authentication, older releases of etcd
 * cannot pass a promotion on to the leader. A login is never moved from TLS to a plain connection.
 */
function promotionEndpoints({ join, member }: FinishOptions): string[] {
  const { endpoints, caFile, certFile } = join.cluster;
  const usesTls = (endpoint: string): boolean =>
    parseEndpoints([endpoint], caFile !== '' || certFile !== '').some(({ secure }) => secure);
  const urls = member.cluster.member(member.leaderId)?.clientUrls ?? [];
  return [...endpoints, ...(endpoints.some(usesTls) ? urls.filter(usesTls) : urls)];
}
