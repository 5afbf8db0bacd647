import { counted } from '../base/counted.js';
import type { Clock, Timer } from '../base/platform/time/clock.js';
import { ToolError } from '../base/tool-error.js';
import type { Member, StatusResponse } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { CallOptions } from './caller.js';
import type { Client } from './client.js';
import { addressOf } from './endpoint.js';

/** How long the last endpoints may take to answer, once they can no longer change the choice. */
const LAST_ANSWERS_MILLIS = 2000;

/** What the member at an endpoint says about its cluster. `Id` is the type of etcd's ids. */
export interface ClusterView<Id = bigint> {
  readonly clusterId: Id;
  readonly memberId: Id;
  /** Undefined if it has no leader. */
  readonly leaderId: Id | undefined;
  /** The members that it knows; undefined if it did not tell. */
  readonly memberIds: readonly Id[] | undefined;
}

/**
 * Groups members by the cluster that they serve, the one with the most members first. A member that
 * answers at several endpoints counts once.
 */
export function groupByCluster<View extends ClusterView<unknown>>(
  views: readonly View[],
): View[][] {
  const clusters: View[][] = [];
  for (const view of views) {
    const own = clusters.find((others) => others.every((other) => isSameCluster(view, other)));
    if (own === undefined) clusters.push([view]);
    else own.push(view);
  }
  return clusters.sort((a, b) => countMembers(b) - countMembers(a));
}

/**
 * Equal cluster ids prove little. `--force-new-cluster` keeps the id, and so does the first member
 * of a cluster that has grown, if it loses its files and starts again with its first settings.
 */
function isSameCluster(a: ClusterView<unknown>, b: ClusterView<unknown>): boolean {
  return a.clusterId === b.clusterId && !excludes(a, b) && !excludes(b, a);
}

/** A member that lacks a leader, or has the same one, may only be late to learn of a new member. */
function excludes(view: ClusterView<unknown>, other: ClusterView<unknown>): boolean {
  const hasOwnLeader = view.leaderId !== undefined && view.leaderId !== other.leaderId;
  return hasOwnLeader && view.memberIds?.includes(other.memberId) === false;
}

function countMembers(views: readonly ClusterView<unknown>[] = []): number {
  return new Set(views.map(({ memberId }) => memberId)).size;
}

/** The answer of one endpoint. */
export interface EndpointView extends ClusterView {
  readonly endpoint: string;
  /** The client addresses of all members that it knows. */
  readonly clientAddresses: readonly string[];
}

/** @param members undefined if the member did not list them */
export function endpointView(
  endpoint: string,
  { header, leader }: StatusResponse,
  members: readonly Member[] | undefined,
): EndpointView {
  return {
    endpoint,
    clusterId: header?.clusterId ?? 0n,
    memberId: header?.memberId ?? 0n,
    leaderId: leader || undefined,
    memberIds: members?.map(({ ID }) => ID),
    clientAddresses: members?.flatMap(({ clientURLs }) => clientURLs.map(addressOf)) ?? [],
  };
}

export interface ClusterChoiceOptions {
  readonly endpoints: readonly string[];
  /** Returns a client of one endpoint. The caller closes it, which ends calls that still wait. */
  readonly connect: (endpoint: string) => Promise<Pick<Client, 'maintenance' | 'cluster'>>;
  /** Returns the limits of a call that starts now. */
  readonly callOptions: () => CallOptions;
  readonly clock: Clock;
}

/** The cluster that most of some endpoints serve. */
export interface ClusterChoice {
  /** All endpoints, except those that are known to serve another cluster. */
  readonly endpoints: readonly string[];
  /** Those of them that have not answered, so that their cluster is unknown. */
  readonly unanswered: readonly string[];
  /** Undefined if no endpoint has answered, or if there is only one. */
  readonly clusterId: bigint | undefined;
  /** Names the endpoints that serve another cluster, if there are any. */
  readonly strayWarning: string | undefined;
  /** Names the endpoints that have not answered, if others have. */
  readonly silenceWarning: string | undefined;
}

/**
 * Checks that endpoints serve one cluster, and chooses the one with the most answering members if
 * they do not. Asks nothing if there is only one endpoint.
 * @throws ToolError if two clusters have equally many
 */
export async function chooseCluster(options: ClusterChoiceOptions): Promise<ClusterChoice> {
  const { endpoints } = options;
  const views = endpoints.length > 1 ? await collectViews(options) : [];
  const clusters = groupByCluster(views);
  const [chosen = [], ...others] = clusters;
  if (others.length > 0 && countMembers(others[0]) === countMembers(chosen)) {
    const message = `the endpoints serve ${clusters.length} different clusters, and there is a tie between them: ${clusters.map(clusterText).join('; ')}`;
    const hint =
      'name only the endpoints of the right cluster; "etcdkit doctor" with all of them compares the members';
    throw new ToolError('failed', message, { hint });
  }
  const strays = others.flat().map(({ endpoint }) => endpoint);
  const hasAnswered = (endpoint: string) => views.some((view) => view.endpoint === endpoint);
  const unanswered = endpoints.filter((endpoint) => !hasAnswered(endpoint));
  return {
    endpoints: endpoints.filter((endpoint) => !strays.includes(endpoint)),
    unanswered,
    clusterId: chosen[0]?.clusterId,
    strayWarning:
      others.length === 0
        ? undefined
        : `the endpoints serve ${clusters.length} different clusters. Using ${clusterText(chosen)}, and leaving out ${others.map(clusterText).join(' and ')}`,
    silenceWarning: silenceWarning(chosen, unanswered),
  };
}

/** Asks all endpoints at once, and returns their answers in the order of the endpoints. */
async function collectViews(options: ClusterChoiceOptions): Promise<EndpointView[]> {
  const { endpoints, clock } = options;
  const answers = new Map<string, EndpointView>();
  const waiting = new Set(endpoints);
  const views = () => endpoints.flatMap((endpoint) => answers.get(endpoint) ?? []);
  let timer: Timer | undefined;
  await new Promise<void>((resolve) => {
    const ask = async (endpoint: string): Promise<void> => {
      // The caller meets the error again if it comes to use this endpoint.
      const view = await viewAt(endpoint, options).catch(() => undefined);
      if (view !== undefined) answers.set(endpoint, view);
      waiting.delete(endpoint);
      if (waiting.size === 0) resolve();
      else if (isDecided(views(), [...waiting])) {
        timer ??= clock.setTimer(LAST_ANSWERS_MILLIS, resolve);
      }
    };
    for (const endpoint of [...waiting]) void ask(endpoint);
  });
  timer?.cancel();
  return views();
}

async function viewAt(endpoint: string, options: ClusterChoiceOptions): Promise<EndpointView> {
  const client = await options.connect(endpoint);
  const limits: CallOptions = { ...options.callOptions(), expected: 'any' };
  const [status, list] = await Promise.all([
    client.maintenance.status(limits),
    // Without the list, the ids are still compared.
    client.cluster.memberList(false, limits).catch(() => undefined),
  ]);
  return endpointView(endpoint, status, list?.members);
}

/** Whether the largest cluster stays ahead, even if all endpoints that it does not list are others. */
function isDecided(views: readonly EndpointView[], waiting: readonly string[]): boolean {
  const [largest = [], second] = groupByCluster(views);
  const unlisted = waiting.filter((endpoint) => !lists(largest, endpoint));
  return countMembers(largest) > countMembers(second) + unlisted.length;
}

function lists(cluster: readonly EndpointView[], endpoint: string): boolean {
  return cluster.some(({ clientAddresses }) => clientAddresses.includes(addressOf(endpoint)));
}

function silenceWarning(
  chosen: readonly EndpointView[],
  unanswered: readonly string[],
): string | undefined {
  const [first] = chosen;
  if (first === undefined || unanswered.length === 0) return undefined;
  const silence = `no answer from ${unanswered.join(', ')}`;
  const size = first.memberIds?.length ?? Number.POSITIVE_INFINITY;
  if (size >= countMembers(chosen) + unanswered.length) return silence;
  return `${silence}. There are more endpoints than members in ${clusterText(chosen)}, so check that this is the right cluster`;
}

/** Returns a text such as `cluster 9f3c (3 members) at a:2379, b:2379`. */
function clusterText(views: readonly EndpointView[]): string {
  const count = views[0]?.memberIds?.length;
  const size = count === undefined ? '' : ` (${counted(count, 'member')})`;
  const endpoints = views.map(({ endpoint }) => endpoint).join(', ');
  return `cluster ${views[0]?.clusterId.toString(16)}${size} at ${endpoints}`;
}
