import { errorMessage } from '../../base/errors.js';
import { compareReleases, parseFullRelease, type Release, seriesText } from '../../base/release.js';
import type { MemberPlan } from '../../member/bootstrap/bootstrap-options.js';
import { type InitialCluster, identities } from '../../member/bootstrap/new-member.js';
import { clusterVersionRefusal, isOlderThanOwn } from '../../member/membership/cluster-version.js';
import { formatId, type Member } from '../../member/membership/member.js';
import type { PeerCalls, PeerVersion } from '../../member/ports/peer-calls.js';
import type { Member as WireMember } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type FollowConfig, followFlagsRefusal } from '../config/follow-config.js';
import type { JoinConfig } from '../config/join-config.js';
import { type AttemptOptions, untilSuccess } from './attempts.js';
import {
  type Contact,
  type EndpointClients,
  failureOf,
  noContact,
  refusesUser,
  type Survey,
} from './endpoint-clients.js';
import { JoinError } from './join-error.js';
import { type JoinRecordFile, recordedTarget } from './join-record.js';
import { type Applicant, describe, findReplaced, hasNotStarted, nextStep } from './next-step.js';

/** How long a member may take to answer at its peer URL before it counts as down, in ms. */
const PEER_MILLIS = 3000;
/** Older releases have no learners. They would add a voter instead. */
const FIRST_WITH_LEARNERS: Release = { major: 3, minor: 4 };

export interface EnterOptions extends AttemptOptions {
  readonly join: JoinConfig;
  readonly follow: FollowConfig | undefined;
  readonly applicant: Applicant;
  readonly initialCluster: InitialCluster;
  readonly clients: EndpointClients;
  readonly calls: Pick<PeerCalls, 'members' | 'version'>;
  readonly file: JoinRecordFile;
  /** Sets whether this member tells its peers that it has no data and knows of no cluster. */
  readonly sayNoData: (isTrue: boolean) => void;
}

/** Adds a member without data to a running cluster as a learner. */
export class ClusterEntry {
  readonly #options: EnterOptions;
  #mayCreate: boolean;
  #hasAdded = false;

  constructor(options: EnterOptions) {
    this.#options = options;
    this.#mayCreate = options.join.mayCreate && options.file.record === undefined;
  }

  /**
   * @returns undefined if the member is to start as a member of a new cluster
   * @throws JoinError
   */
  run(): Promise<MemberPlan | undefined> {
    const { clock, join, initialCluster, sayNoData } = this.#options;
    // Report a contradictory `--initial-cluster` at once.
    if (this.#mayCreate) identities(initialCluster);
    sayNoData(this.#mayCreate);
    const deadline = clock.monotonicMillis() + join.timeoutMillis;
    const giveUp = (error: unknown): void => {
      if (error instanceof JoinError) throw error;
      if (!refusesUser(error) && clock.monotonicMillis() < deadline) return;
      throw new JoinError(failureOf(error), { cause: error });
    };
    return untilSuccess(this.#options, 'cannot join the cluster yet', () => this.#try(), giveUp);
  }

  async #try(): Promise<MemberPlan | undefined> {
    const { clients, join, logger, applicant, sayNoData } = this.#options;
    const survey = await clients.survey(join.cluster.endpoints);
    const [contact] = survey.contacts;
    if (contact !== undefined || survey.failures.some(refusesUser)) {
      this.#mayCreate = false;
      sayNoData(false);
    }
    if (contact === undefined) return this.#create(survey);
    const stranger = survey.contacts.find(({ clusterId }) => clusterId !== contact.clusterId);
    if (stranger !== undefined) {
      throw new JoinError(`${contact.endpoint} and ${stranger.endpoint} are different clusters`);
    }
    requireSameFollowing(contact, this.#options.follow);
    if (contact.leaderId === 0n) throw new Error('the cluster has no leader; a majority must run');
    const running = new Set([contact.leaderId, ...survey.contacts.map(({ memberId }) => memberId)]);
    const { cluster } = contact.client;
    // Each pass removes a member or adds this one, until the cluster lists this one.
    for (;;) {
      const members = await this.#members(contact);
      const { silent, versions } = await this.#askPeers(members, contact.clusterId);
      const old = this.#replaced(members, contact.clusterId);
      const step = nextStep(applicant, { members, silent, running }, old, this.#hasAdded);
      await this.#remember(contact.clusterId, old, versions);
      if (step.kind === 'start') {
        const { clusterId } = contact;
        return { memberId: step.member.id, clusterId, peers: [], remotes: members };
      }
      if (step.kind === 'remove') {
        await cluster.memberRemove(step.member.id, clients.bounds(contact));
        logger.info('removed the old member', { member: describe(step.member) });
      } else {
        this.#hasAdded = true;
        const request = { peerURLs: [...applicant.peerUrls], isLearner: true };
        await cluster.memberAdd(request, clients.bounds(contact));
        logger.info('added this member as a learner', {
          'cluster-id': formatId(contact.clusterId),
        });
      }
    }
  }

  async #create(survey: Survey): Promise<undefined> {
    const { initialCluster, calls, logger } = this.#options;
    if (!this.#mayCreate) throw noContact(survey);
    const refusal = await refusalToCreate(initialCluster, calls, PEER_MILLIS);
    if (refusal !== undefined) {
      throw new Error(`${errorMessage(noContact(survey))}; no new cluster is formed: ${refusal}`);
    }
    logger.info('no member has data; forming a new cluster');
    return undefined;
  }

  async #members(contact: Contact): Promise<Member[]> {
    const { clients } = this.#options;
    // This call needs the role root and goes through the log. It thus also brings the member up to
    // date, which etcd 3.4 does not do for its member list.
    await contact.client.auth.roleList(clients.bounds(contact));
    const { members } = await contact.client.cluster.memberList(true, clients.bounds(contact));
    return members.map(memberOf);
  }

  /** Asks at the peer URLs, which also shows that this member's peer certificate is accepted. */
  async #askPeers(members: readonly Member[], clusterId: bigint) {
    const { calls } = this.#options;
    const silent = new Map<bigint, string>();
    const versions: PeerVersion[] = [];
    const ask = async ({ id, peerUrls }: Member): Promise<void> => {
      try {
        const answer = await calls.members(peerUrls, PEER_MILLIS);
        if (answer.clusterId !== clusterId) throw new Error('it does not have the data');
        versions.push(await calls.version(peerUrls, PEER_MILLIS));
      } catch (error) {
        silent.set(id, errorMessage(error));
      }
    };
    await Promise.all(members.map(ask));
    return { silent, versions };
  }

  #replaced(members: readonly Member[], clusterId: bigint): Member | undefined {
    const { applicant } = this.#options;
    const id = recordedTarget(this.#record(clusterId), applicant.replace);
    if (id === undefined) return findReplaced(applicant, members);
    return members.find((member) => member.id === id);
  }

  async #remember(
    clusterId: bigint,
    old: Member | undefined,
    versions: readonly PeerVersion[],
  ): Promise<void> {
    const { file, applicant } = this.#options;
    const before = this.#record(clusterId);
    const id = old?.id ?? recordedTarget(before, applicant.replace);
    await file.write({
      cluster_id: formatId(clusterId),
      ...(id === undefined ? {} : { replace: applicant.replace, replace_id: formatId(id) }),
      max_cluster_version: versionToHold(versions),
      finished: false,
    });
  }

  /** Returns the record of an earlier attempt to join the same cluster. */
  #record(clusterId: bigint) {
    const { record } = this.#options.file;
    return record?.cluster_id === formatId(clusterId) ? record : undefined;
  }
}

/** A member with other flags would be added, and then refuse to run. */
function requireSameFollowing({ endpoint, follow }: Contact, own: FollowConfig | undefined): void {
  if (follow === undefined) {
    if (own === undefined) return;
    throw new JoinError(`${endpoint} does not run with --follow, so leave the flag out here too`);
  }
  const refusal = followFlagsRefusal(own, follow.prefixes, follow.phase === 'promoted');
  if (refusal !== undefined) throw new JoinError(refusal);
}

/**
 * Returns the oldest of the cluster version and the members' releases as `major.minor`; undefined
 * if it is this server's own release.
 * @throws JoinError if this release cannot join; Error if no member has told its version
 */
function versionToHold(versions: readonly PeerVersion[]): string | undefined {
  const refusal = versions.map(({ cluster }) => clusterVersionRefusal(cluster)).find(Boolean);
  if (refusal !== undefined) throw new JoinError(refusal);
  const releases = versions.flatMap(({ server }) => parseFullRelease(server) ?? []);
  if (releases.length === 0) throw new Error('no member answers at its peer URL');
  if (!releases.every(hasLearners)) throw new JoinError('--join needs etcd 3.4 or later');
  const agreed = versions.flatMap(({ cluster }) => parseFullRelease(cluster) ?? []);
  return limitAt([...releases, ...agreed].filter(hasLearners).sort(compareReleases)[0]);
}

/** Returns the limit that holds the cluster at a release; undefined if none is needed. */
export function limitAt(release: Release | undefined): string | undefined {
  if (release === undefined || !hasLearners(release) || !isOlderThanOwn(release)) return undefined;
  return seriesText(release);
}

function hasLearners(release: Release): boolean {
  return compareReleases(release, FIRST_WITH_LEARNERS) >= 0;
}

function memberOf({ ID, name, peerURLs, clientURLs, isLearner }: WireMember): Member {
  return { id: ID, name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
}

/**
 * Returns why a member without data must not start as a member of a new cluster; undefined if it
 * may. Every other member must answer, because a silent one may hold the only copy of the data. It
 * either has no data, or has begun this very cluster and has never heard from this member.
 * @throws Error with etcd's text if the initial cluster contradicts itself
 */
async function refusalToCreate(
  initial: InitialCluster,
  calls: Pick<PeerCalls, 'members'>,
  timeoutMillis: number,
): Promise<string | undefined> {
  const planned = identities(initial);
  const ask = async (name: string, urls: readonly string[]): Promise<string[]> => {
    try {
      const { clusterId, members } = await calls.members(urls, timeoutMillis);
      if (clusterId === 0n && members.length === 0) return [];
      const own = members.find(({ id }) => id === planned.memberId);
      const isNew = clusterId === planned.clusterId && own !== undefined && hasNotStarted(own);
      return isNew ? [] : [`${name} has data`];
    } catch (error) {
      return [`${name} does not answer (${errorMessage(error)})`];
    }
  };
  const others = [...initial.peerUrls].filter(([name]) => name !== initial.name);
  const reasons = (await Promise.all(others.map(([name, urls]) => ask(name, urls)))).flat();
  return reasons.length === 0 ? undefined : reasons.join('; ');
}
