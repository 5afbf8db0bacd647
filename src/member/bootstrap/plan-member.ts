import { formatId } from '../membership/member.js';
import type { BootstrapOptions, MemberPlan } from './bootstrap-options.js';
import { systemResolver } from './host-resolver.js';
import { joinExisting } from './join-existing.js';
import {
  clusterText,
  type InitialCluster,
  identities,
  localUrls,
  type NewMember,
  requireSameUrls,
} from './new-member.js';
import { fetchMembers, otherUrls } from './remote-members.js';
import { urlDifference } from './same-urls.js';
import { clusterFromDns } from './srv-discovery.js';
import { clusterFromDiscovery } from './v3-discovery.js';

/** Timeout of a request for the member list, in ms. It applies to each peer URL separately. */
const BOOTSTRAPPED_TIMEOUT_MILLIS = 1000;

/**
 * Determines the identity and the cluster of a member that has no log yet (etcd:
 * server/etcdserver/bootstrap.go).
 * @throws Error with etcd's text; DiscoveryError if the member cannot join its cluster through the
 *   discovery service
 */
export async function planMember(
  initial: InitialCluster,
  options: BootstrapOptions,
): Promise<MemberPlan> {
  const found = await lookUpCluster(initial, options);
  if (found.state === 'existing') {
    if (found.discovery?.kind === 'service') {
      localUrls(found);
      throw new Error('discovery URL should not be set when joining existing initial cluster');
    }
    return joinExisting(found, options);
  }
  return { ...(await planNew(found, options)), remotes: [] };
}

/**
 * Returns the initial cluster. With DNS discovery, the result lists the members that were found.
 * With a discovery service, the result lists only this member; the service is queried later.
 */
async function lookUpCluster(
  initial: InitialCluster,
  options: BootstrapOptions,
): Promise<InitialCluster> {
  const { discovery, name, advertisedPeerUrls } = initial;
  if (discovery?.kind === 'dns') {
    return { ...initial, peerUrls: await clusterFromDns(initial, discovery, options) };
  }
  if (discovery?.kind === 'service') {
    // The ids are computed from the discovery token, not from the cluster token.
    const { token } = discovery;
    return { ...initial, token, peerUrls: new Map([[name, advertisedPeerUrls]]) };
  }
  return initial;
}

async function planNew(initial: InitialCluster, options: BootstrapOptions): Promise<NewMember> {
  await requireAdvertised(initial, options);
  const plan = identities(initial);
  if (await isBootstrapped(initial, plan.memberId, options)) {
    throw new Error(`member ${formatId(plan.memberId)} has already been bootstrapped`);
  }
  if (initial.discovery?.kind !== 'service') return plan;
  const peerUrls = await clusterFromDiscovery(initial.discovery, options, {
    id: formatId(plan.memberId),
    text: clusterText(initial.peerUrls),
  });
  return identities({ ...initial, peerUrls });
}

async function requireAdvertised(
  initial: InitialCluster,
  { clock, resolver = systemResolver }: BootstrapOptions,
): Promise<void> {
  const own = localUrls(initial);
  const { advertisedPeerUrls } = initial;
  const difference = await urlDifference(advertisedPeerUrls, own, { clock, resolver });
  if (difference === undefined) return;
  requireSameUrls(initial, own, difference);
  const shown = clusterText(new Map([[initial.name, advertisedPeerUrls]]));
  throw new Error(
    `failed to resolve ${[...advertisedPeerUrls].sort().join(',')} to match --initial-cluster=${shown} (${difference})`,
  );
}

/**
 * Whether the other members report that this member has run before. A member that lost its log must
 * not start as a new member: it could vote twice in one term.
 */
async function isBootstrapped(
  { peerUrls, name }: InitialCluster,
  id: bigint,
  options: BootstrapOptions,
): Promise<boolean> {
  const urls = otherUrls(peerUrls, name);
  if (urls.length === 0) return false;
  try {
    const { members } = await fetchMembers(options, urls, BOOTSTRAPPED_TIMEOUT_MILLIS);
    return members.some((member) => member.id === id && member.clientUrls.length > 0);
  } catch {
    // No other member answers, as is normal for a new cluster.
    return false;
  }
}
