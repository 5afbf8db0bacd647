import { FROM_KEY_END } from '../../base/key-range.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { groupByCluster } from '../../client/one-cluster.js';
import type { Member } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { prefixOf } from '../files/keys/disk-usage.js';
import type { ClusterState, MemberState } from './cluster-state.js';
import { KeyActivity } from './key-activity.js';
import { type ConnectMember, failureText, MemberProbe } from './member-probe.js';

/** Changes are grouped by this many leading parts of their keys. */
const PREFIX_DEPTH = 2;
/** The rate of revisions is an average over this time. */
const RATE_MILLIS = 10_000;

export interface ClusterMonitorOptions {
  /** A client that uses all endpoints. */
  readonly client: Client;
  /** The endpoints that the user named. */
  readonly endpoints: readonly string[];
  /**
   * The warning about endpoints that the user named, but that serve another cluster and are left
   * out.
   */
  readonly strayWarning?: string | undefined;
  readonly connect: ConnectMember;
  /** Returns the options of a call that starts now. */
  readonly callOptions: () => CallOptions;
  readonly clock: Clock;
  /** The separator between the parts of a key, as a Latin-1 string. */
  readonly separator: string;
}

/**
 * Collects the state of a cluster that `top` shows: the figures of each member, and the busiest
 * prefixes. Each member is queried at its advertised URL, or else at an endpoint that the user
 * named. Such an endpoint can be a load balancer, so different members may answer there over time.
 */
export class ClusterMonitor {
  readonly #options: ClusterMonitorOptions;
  /** The probes for the endpoints that the user named. */
  readonly #named: readonly MemberProbe[];
  /** The probes for the URLs that members advertise, by member id. */
  readonly #advertised = new Map<bigint, MemberProbe>();
  readonly #activity: KeyActivity;
  #members: readonly Member[] = [];
  #failure: string | undefined;
  #revisions: { readonly millis: number; readonly revision: number }[] = [];

  constructor(options: ClusterMonitorOptions) {
    const { endpoints, connect, clock, client, separator, callOptions } = options;
    this.#options = options;
    this.#named = endpoints.map(
      (endpoint) => new MemberProbe(endpoint, connect, clock, callOptions),
    );
    this.#activity = new KeyActivity({
      watches: client.watch,
      clock,
      range: { key: FROM_KEY_END, rangeEnd: FROM_KEY_END },
      nameOf: (key) => prefixOf(key, separator, PREFIX_DEPTH),
    });
  }

  /**
   * Queries all members, and resolves when each has answered or failed. {@link state} does not wait
   * for the answers.
   */
  async sample(): Promise<void> {
    this.#activity.next();
    const named = this.#named.filter((probe) => !this.#isReplaced(probe));
    await Promise.all([this.#listMembers(), ...named.map((probe) => probe.ask())]);
    await Promise.all(this.#members.map((member) => this.#advertisedProbeOf(member)?.ask()));
    const revision = Math.max(...this.#states().map(({ figures }) => figures.revision ?? 0));
    const millis = this.#options.clock.monotonicMillis();
    // The revision falls if the cluster was restored. No rate can be computed across that.
    const recent = this.#revisions.filter(
      (known) => millis - known.millis <= RATE_MILLIS && known.revision <= revision,
    );
    this.#revisions = [...recent, { millis, revision }];
  }

  async #listMembers(): Promise<void> {
    const { client, callOptions } = this.#options;
    try {
      // Any member answers this request, even without a leader.
      const { members } = await client.cluster.memberList(false, callOptions());
      this.#members = members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
      this.#failure = undefined;
    } catch (error) {
      this.#failure = `the members cannot be listed: ${failureText(error)}`;
    }
  }

  /**
   * Whether the probe for a named endpoint is no longer needed, because the member that answered
   * there also answers at its advertised URL.
   */
  #isReplaced({ memberId = 0n }: MemberProbe): boolean {
    return this.#advertised.get(memberId)?.isAnswering === true;
  }

  /**
   * Returns the probe for a member's advertised URL. Returns undefined if the member has never been
   * started, or if it is known to be reachable at an endpoint that the user named.
   */
  #advertisedProbeOf({ ID: id, clientURLs: [url] }: Member): MemberProbe | undefined {
    const isNamed = this.#members.length === 1 || this.#named.some((probe) => probe.isAt(url));
    if (url === undefined || isNamed) return undefined;
    const known = this.#advertised.get(id);
    if (known?.endpoint === url) return known;
    known?.close();
    const { connect, clock, callOptions } = this.#options;
    const probe = new MemberProbe(url, connect, clock, callOptions);
    this.#advertised.set(id, probe);
    return probe;
  }

  /**
   * Returns the probe whose answers stand for a member, preferably the one at its advertised URL.
   */
  #probeOf(member: Member): MemberProbe | undefined {
    const own = this.#advertisedProbeOf(member);
    if (own?.isAnswering === true) return own;
    const [url] = member.clientURLs;
    const atUrl = this.#named.find((probe) => probe.isAt(url));
    return this.#named.find(({ memberId }) => memberId === member.ID) ?? atUrl ?? own;
  }

  #states(): MemberState[] {
    if (this.#members.length === 0) {
      return this.#named.map((probe) => probe.state(probe.memberId ?? 0n, probe.endpoint));
    }
    const strays = this.#strayEndpoints();
    return this.#members.map((member) => {
      const { ID: id, name } = member;
      const probe = this.#probeOf(member);
      if (probe !== undefined && !strays.includes(probe.endpoint)) return probe.state(id, name);
      const endpoint = probe?.endpoint ?? '';
      const failure =
        probe === undefined ? 'it has not been started yet' : 'its address serves another cluster';
      return { id, name, endpoint, role: 'unknown', failure, problems: [], figures: {} };
    });
  }

  /** Returns the endpoints that now serve another cluster than most of the others do. */
  #strayEndpoints(): string[] {
    const views = [...this.#named, ...this.#advertised.values()].flatMap(({ view }) => view ?? []);
    const [_largest, ...others] = groupByCluster(views);
    return others.flat().map(({ endpoint }) => endpoint);
  }

  state(): ClusterState {
    const [first, last] = [this.#revisions[0], this.#revisions.at(-1)];
    const millis = (last?.millis ?? 0) - (first?.millis ?? 0);
    const growth = (last?.revision ?? 0) - (first?.revision ?? 0);
    return {
      time: this.#options.clock.wallMillis(),
      members: this.#states(),
      failure: this.#failure,
      strayWarning: this.#options.strayWarning,
      revisionsPerSecond: millis > 0 ? (growth * 1000) / millis : undefined,
      prefixes: this.#activity.rates(),
      prefixesFailure: this.#activity.failure,
    };
  }

  /**
   * Returns why {@link state} lacks something that the cluster could have told; undefined if it is
   * complete. A member that is down while others answer is part of a complete state.
   */
  whyIncomplete(): string | undefined {
    const probes = [...this.#named, ...this.#advertised.values()];
    const { failure } = this.#activity;
    return [
      this.#failure,
      probes.some(({ isAnswering }) => isAnswering) ? undefined : 'no member answers',
      failure && `changes to keys cannot be watched: ${failure}`,
      ...probes.map(({ isAnswering, lostMetrics }) => (isAnswering ? lostMetrics : undefined)),
    ].find((reason) => reason !== undefined);
  }

  /** Stops watching the keys until the next {@link sample}. */
  pause(): void {
    this.#activity.pause();
  }

  close(): void {
    this.#activity.pause();
    for (const probe of [...this.#named, ...this.#advertised.values()]) probe.close();
  }
}
