import { quoteGo } from '../../base/go-format.js';
import { clusterId, memberId } from '../membership/identity.js';
import { encodeMember, type Member } from '../membership/member.js';
import type { ClusterDiscovery } from './cluster-discovery.js';

/** The configured members of a cluster, from which a new member starts. */
export interface InitialCluster {
  /** Name of this member. */
  readonly name: string;
  /** Peer URLs by member name. */
  readonly peerUrls: ReadonlyMap<string, readonly string[]>;
  /** Peer URLs that this member advertises. */
  readonly advertisedPeerUrls: readonly string[];
  readonly token: string;
  readonly state: 'new' | 'existing';
  /** How to find the members, if they are not configured here. */
  readonly discovery?: ClusterDiscovery | undefined;
}

/** The identity and the cluster that a new member starts with. */
export interface NewMember {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /**
   * All initial members by ascending id. Every member's log begins with the entries that add them,
   * so the order must be the same everywhere.
   */
  readonly peers: readonly FirstMember[];
}

/** One of the members that a cluster starts with. */
export interface FirstMember {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
  /** The context of the configuration change that adds the member. */
  readonly context: Buffer;
}

/**
 * Computes the ids of a new cluster and of its members. Also used by `snapshot restore`.
 * @throws Error with etcd's text if the configuration contradicts itself
 */
export function planCluster(initial: Omit<InitialCluster, 'state'>): NewMember {
  requireSameUrls(initial, localUrls(initial));
  return identities(initial);
}

/**
 * Returns the peer URLs of this member in the initial cluster.
 * @throws Error with etcd's text if this member is not listed
 */
export function localUrls({
  name,
  peerUrls,
}: Pick<InitialCluster, 'name' | 'peerUrls'>): readonly string[] {
  const own = peerUrls.get(name);
  if (own !== undefined) return own;
  throw new Error(`couldn't find local name ${quoteGo(name)} in the initial cluster configuration`);
}

/**
 * Like {@link planCluster}, but doesn't check the URLs that this member advertises.
 * @throws Error with etcd's text if the configuration contradicts itself
 */
export function identities(
  initial: Omit<InitialCluster, 'state' | 'advertisedPeerUrls'>,
): NewMember {
  const own = localUrls(initial);
  requireUniqueUrls(initial.peerUrls);
  const members = [...initial.peerUrls].map(([name, peerUrls]): Member => {
    const id = memberId(peerUrls, initial.token);
    return { id, name, peerUrls: [...peerUrls].sort(), isLearner: false, clientUrls: [] };
  });
  members.sort((a, b) => (a.id < b.id ? -1 : 1));
  const ids = members.map(({ id }) => id);
  return {
    memberId: memberId(own, initial.token),
    clusterId: clusterId(ids),
    peers: members.map((member) => ({
      id: member.id,
      peerUrls: member.peerUrls,
      context: Buffer.from(encodeMember(member)),
    })),
  };
}

/** @throws Error with etcd's text if a URL is listed twice */
export function requireUniqueUrls(peerUrls: InitialCluster['peerUrls']): void {
  const urls = [...peerUrls.values()].flat();
  if (new Set(urls).size === urls.length) return;
  throw new Error(`initial cluster ${clusterText(peerUrls)} has duplicate url`);
}

/**
 * Checks that this member's advertised URLs match its URLs in the initial cluster. The URLs are
 * compared as strings.
 * @param difference why the URLs differ, if the reason is already known
 * @throws Error with etcd's text if they differ
 */
export function requireSameUrls(
  { name, advertisedPeerUrls }: Pick<InitialCluster, 'name' | 'advertisedPeerUrls'>,
  own: readonly string[],
  difference = differenceText(own, advertisedPeerUrls),
): void {
  const missing = own.filter((url) => !advertisedPeerUrls.includes(url));
  const advertised = [...advertisedPeerUrls].sort().join(',');
  if (missing.length > 0) {
    const names = missing.map((url) => `${name}=${url}`).join(',');
    throw new Error(
      `--initial-cluster has ${names} but missing from --initial-advertise-peer-urls=${advertised} (${difference})`,
    );
  }
  // etcd prints the advertised URLs here, although the message says `--initial-cluster`.
  const shown = clusterText(new Map([[name, advertisedPeerUrls]]));
  const extra = advertisedPeerUrls.filter((url) => !own.includes(url));
  if (extra.length > 0) {
    throw new Error(
      `--initial-advertise-peer-urls has ${extra.join(',')} but missing from --initial-cluster=${shown}`,
    );
  }
  if (own.length !== advertisedPeerUrls.length) {
    throw new Error(
      `failed to resolve ${advertised} to match --initial-cluster=${shown} (${differenceText(own, advertisedPeerUrls)})`,
    );
  }
}

/** Explains in etcd's words why two lists of URLs differ. */
function differenceText(own: readonly string[], advertised: readonly string[]): string {
  const list = (urls: readonly string[]) => `[${[...urls].sort().map(quoteGo).join(' ')}]`;
  const isLength = own.length !== advertised.length;
  const of = (text: string) => (isLength ? `len(${text})` : text);
  return `${of(list(advertised))} != ${of(list(own))}`;
}

/** Formats a cluster as `name=url,name=url`, sorted, like etcd's messages. */
export function clusterText(peerUrls: InitialCluster['peerUrls']): string {
  const parts = [...peerUrls].flatMap(([name, urls]) => urls.map((url) => `${name}=${url}`));
  return parts.sort().join(',');
}
