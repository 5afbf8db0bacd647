import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import type { HttpServer } from '../../../client/http-request.js';
import type { FollowStatus } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { BackupStore } from '../../stores/store.js';
import { MemberChoice } from '../following/member-choice.js';
import { GaveUpError } from '../following/outage.js';
import { CALL_MILLIS } from '../following/users-watch.js';
import { OutcomeRecorder } from '../metrics/outcome-recorder.js';
import { type FollowEvent, type FollowJob, followBackups } from './follow-backups.js';
import { type BackupSettings, openJob } from './job.js';

export { type FollowEvent, GaveUpError };

/** Connections to a cluster, which are closed together. */
interface Connections {
  readonly endpoints: readonly string[];
  readonly tls: HttpServer['tls'];
  client(endpoints?: readonly string[]): Promise<Client>;
  /** Returns the limits of a short call. */
  deadline(): CallOptions;
  /** Returns further connections, which are closed apart from these. */
  another(): Connections;
  close(): void;
}

interface FollowRequest extends Pick<FollowJob, 'connect' | 'intervalMillis' | 'giveUpMillis'> {
  /** Empty if no metrics are written. */
  readonly metricsFile: string;
  /** Is called once the cluster has answered. Until then, a stop has nothing to finish. */
  readonly stopSignal: () => AbortSignal;
  readonly onEvent: (event: FollowEvent, store: BackupStore) => void;
  readonly onWarning: (warning: string) => void;
  readonly onMetricsProblem: (problem: string) => void;
}

/**
 * The work of `backup follow`: opens the store, connects, and stores all changes until it is stopped.
 * @throws GaveUpError after a long outage, and the other errors of {@link followBackups}
 */
export async function followCluster(
  cluster: Connections,
  settings: BackupSettings,
  request: FollowRequest,
): Promise<void> {
  const metrics = new OutcomeRecorder(request.metricsFile, request.onMetricsProblem);
  try {
    const job = await openJob(settings);
    const member = await followerClient(cluster, request.onWarning);
    requireAllRevisions((await member.client.maintenance.status(cluster.deadline())).follow);
    await followBackups({
      ...request,
      ...job,
      ...member,
      readMetrics: () =>
        metricsOf({ environment: job.environment, tls: cluster.tls, endpoint: member.endpoint() }),
      clock: nodeClock,
      metrics,
      callOptions: () => cluster.deadline(),
      onEvent: (event) => request.onEvent(event, job.store),
      signal: request.stopSignal(),
    });
  } catch (error) {
    metrics.record('follow', undefined);
    throw error;
  } finally {
    await metrics.flush();
  }
}

/**
 * Returns the client with which the backup follower watches the cluster. If there are several
 * endpoints, the client is connected to just one, which `MemberChoice` picks. The backup follower
 * calls `chooseMember` to pick again, for example when its member is cut off from the others.
 * @throws RpcError, ToolError
 */
async function followerClient(
  cluster: Connections,
  onWarning: (warning: string) => void,
): Promise<{ readonly client: Client; endpoint(): string; chooseMember?(): Promise<void> }> {
  let [endpoint = ''] = cluster.endpoints;
  if (cluster.endpoints.length < 2)
    return { client: await cluster.client(), endpoint: () => endpoint };
  const choice = new MemberChoice(onWarning);
  const choose = async (): Promise<string> => {
    const own = cluster.another();
    const clients = new Map<string, Promise<Client>>();
    return choice
      .next({
        endpoints: cluster.endpoints,
        connect(endpoint) {
          const client = clients.get(endpoint) ?? own.client([endpoint]);
          clients.set(endpoint, client);
          return client;
        },
        callOptions: () => cluster.deadline(),
        clock: nodeClock,
      })
      .finally(() => own.close());
  };
  endpoint = await choose();
  const client = await cluster.client([endpoint]);
  const chooseMember = async (): Promise<void> => {
    endpoint = await choose();
    client.setEndpoints([endpoint]);
  };
  return { client, chooseMember, endpoint: () => endpoint };
}

/** Returns an empty text if the metrics cannot be read. `users-watch.ts` reports what that means. */
async function metricsOf({ endpoint, tls, environment }: HttpServer): Promise<string> {
  const { readMetrics } = await import('../../../client/server-metrics.js');
  return readMetrics({ endpoint, tls, environment, path: '/metrics' }, CALL_MILLIS).catch(() => '');
}

/**
 * Refuses a standby that copies only some prefixes of its source. Such a cluster skips the
 * revisions of all other keys, and the backup follower would answer each gap with a full backup.
 * @param standby the part of a member's status that is set if it runs with `--follow`
 * @throws ToolError
 */
function requireAllRevisions(standby: FollowStatus | undefined): void {
  if (standby === undefined || standby.phase === 'promoted') return;
  if (standby.prefixes.length === 0) return;
  const message = 'this cluster follows some keys of another, so its revisions have gaps';
  const hint = `Until the promotion, run backup follow on ${standby.endpoints.join(',')}, or use backup run here.`;
  throw new ToolError('failed', message, { hint });
}
