import { compareReleases, parseFullRelease, versionText } from '../../base/release.js';
import { ETCD_VERSION } from '../../base/version.js';
import { formatId, type Member } from '../membership/member.js';
import type { PeerMembers } from '../ports/peer-calls.js';
import type { BootstrapOptions, MemberPlan } from './bootstrap-options.js';
import { systemResolver } from './host-resolver.js';
import { type InitialCluster, localUrls, requireUniqueUrls } from './new-member.js';
import { fetchMembers, otherUrls } from './remote-members.js';
import { urlDifference } from './same-urls.js';

/** Timeout of a request for the member list, in ms. It applies to each peer URL separately. */
const MEMBERS_TIMEOUT_MILLIS = 10_000;
/**
 * How long a member may take to report whether a downgrade is in progress, in ms. The member
 * answers after a linearizable read, which needs a leader. The timeout is short because there may
 * be no answer: after a single-member cluster has added a second member, it has no leader until
 * that member has started.
 */
const DOWNGRADE_TIMEOUT_MILLIS = 1000;
/** The oldest cluster version that can be joined. */
const LOWEST_RELEASE = { major: 3, minor: 0 };

/**
 * Finds the identity of a member that joins a running cluster. Its id was chosen when it was added
 * to the cluster, so the member finds its entry in the member list by comparing peer URLs (etcd:
 * server/etcdserver/bootstrap.go).
 * @throws Error with etcd's text
 */
export async function joinExisting(
  initial: InitialCluster,
  options: BootstrapOptions,
): Promise<MemberPlan> {
  const own = localUrls(initial);
  requireUniqueUrls(initial.peerUrls);
  const remote = await fetchMembers(
    options,
    otherUrls(initial.peerUrls, initial.name),
    MEMBERS_TIMEOUT_MILLIS,
  ).catch((error: Error) => {
    throw new Error(`cannot fetch cluster info from peer urls: ${error.message}`);
  });
  const local = await matchMembers(initial, own, remote, options).catch((error: Error) => {
    throw new Error(`error validating peerURLs ${membersText(remote)}: ${error.message}`);
  });
  const others = remote.members.filter(({ id }) => id !== local.id);
  if (!(await isCompatible(others, options))) {
    throw new Error('incompatible with current running cluster');
  }
  if (remote.members.filter(({ isLearner }) => isLearner).length > options.maxLearners) {
    throw new Error('membership: too many learner members in cluster');
  }
  return {
    memberId: local.id,
    clusterId: remote.clusterId,
    peers: [],
    remotes: remote.members,
  };
}

/**
 * Matches each member of the running cluster with a member of the configuration.
 * @returns the entry of this member
 * @throws Error if the cluster and the configuration list different members, or if this member is
 *   not listed
 */
async function matchMembers(
  initial: InitialCluster,
  own: readonly string[],
  remote: PeerMembers,
  { clock, resolver = systemResolver }: BootstrapOptions,
): Promise<Member> {
  const named = [...initial.peerUrls.values()];
  if (named.length !== remote.members.length) throw new Error('member count is unequal');
  let local: Member | undefined;
  for (const member of remote.members) {
    let difference: string | undefined;
    let match: readonly string[] | undefined;
    for (const urls of likeliestFirst(named, member.peerUrls)) {
      difference = await urlDifference(member.peerUrls, urls, { clock, resolver });
      if (difference !== undefined) continue;
      match = urls;
      break;
    }
    if (match === undefined) {
      throw new Error(
        `PeerURLs: no match found for existing member (${formatId(member.id)}, [${member.peerUrls.join(' ')}]), last resolver error (${difference})`,
      );
    }
    if (match === own) local = member;
  }
  if (local === undefined)
    throw new Error('the cluster has no member with the peer URLs of this member');
  return local;
}

/**
 * Reorders the URL lists so that exact matches of `peerUrls` come first. These need no DNS lookup.
 * Looking up an unknown host is slow.
 */
function likeliestFirst(
  named: readonly (readonly string[])[],
  peerUrls: readonly string[],
): readonly (readonly string[])[] {
  const text = [...peerUrls].sort().join();
  const isSame = (urls: readonly string[]): boolean => [...urls].sort().join() === text;
  return [...named.filter(isSame), ...named.filter((urls) => !isSame(urls))];
}

/** Formats a cluster as Go prints it. */
function membersText({ clusterId, members }: PeerMembers): string {
  const texts = members.map(
    ({ id, peerUrls, isLearner, name, clientUrls }) =>
      `&{ID:${formatId(id)} RaftAttributes:{PeerURLs:[${peerUrls.join(' ')}] IsLearner:${isLearner}} Attributes:{Name:${name} ClientURLs:[${clientUrls.join(' ')}]}}`,
  );
  return `{ClusterID:${formatId(clusterId)} Members:[${texts.join(' ')}] RemovedMemberIDs:[]}`;
}

/**
 * Whether this release may join. At least one member must report a cluster version, and each
 * reported version must be supported. During a downgrade, the cluster version must be exactly one
 * minor version above this release.
 */
async function isCompatible(
  others: readonly Member[],
  options: BootstrapOptions,
): Promise<boolean> {
  const { version = ETCD_VERSION } = options;
  const own = parseFullRelease(version);
  if (own === undefined) throw new TypeError(`not a version: ${version}`);
  const { isDowngrading, versions } = await askVersions(others, options);
  const above = { major: own.major, minor: own.minor + 1 };
  const [lowest, highest] = isDowngrading ? [above, above] : [LOWEST_RELEASE, own];
  let isKnown = false;
  for (const { member, clusterVersion } of versions) {
    const release = parseFullRelease(clusterVersion);
    if (release === undefined) continue;
    if (compareReleases(release, lowest) < 0 || compareReleases(release, highest) > 0) {
      options.logger.warn('cluster version of remote member is not compatible', {
        'remote-member-id': formatId(member.id),
        'remote-member-cluster-version': clusterVersion,
        'minimum-cluster-version-supported': versionText(lowest),
        'maximum-cluster-version-supported': versionText(highest),
      });
      return false;
    }
    isKnown = true;
  }
  return isKnown;
}

/** Asks each member for the cluster version and whether a downgrade is in progress. */
async function askVersions(
  others: readonly Member[],
  { calls, logger, requestTimeoutMillis }: BootstrapOptions,
) {
  const answers = await Promise.all(
    others.map(async (member) => {
      const [version, isDowngrading] = await Promise.allSettled([
        calls.version(member.peerUrls, requestTimeoutMillis),
        calls.downgradeEnabled(member.peerUrls, DOWNGRADE_TIMEOUT_MILLIS),
      ]);
      if (version.status === 'rejected') {
        logger.warn('failed to get version of remote member', {
          'remote-member-id': formatId(member.id),
          error: String(version.reason),
        });
      }
      return {
        member,
        clusterVersion: version.status === 'fulfilled' ? version.value.cluster : undefined,
        // A member without a leader can't answer; that counts as no downgrade.
        isDowngrading: isDowngrading.status === 'fulfilled' && isDowngrading.value,
      };
    }),
  );
  return { versions: answers, isDowngrading: answers.some((answer) => answer.isDowngrading) };
}
