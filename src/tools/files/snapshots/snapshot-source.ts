import { ToolError } from '../../../base/tool-error.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import type { HttpServer } from '../../../client/http-request.js';
import { type ClusterChoiceOptions, chooseCluster } from '../../../client/one-cluster.js';
import { isEtcdError, RpcError } from '../../../protocol/proto/errors.js';
import { doubtOf } from '../../../protocol/proto/status-errors.js';
import { servesV2Keys } from './v2-keys.js';

/*
 * Chooses the member from which a backup is taken. A member that is cut off from its cluster still
 * hands out snapshots, but outdated ones, and a list of endpoints may include a member of another
 * cluster. So the member must prove that it is up to date and belongs to the right cluster.
 */

/** A part of a snapshot. */
export interface SnapshotPart {
  readonly blob: Uint8Array;
  readonly remainingBytes: number;
}

/** A member that can be backed up. */
export interface SnapshotSource {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly serverVersion: string;
  readonly raftTerm: number;
  /** The revision of the member shortly before the snapshot, if it is known. */
  readonly revision?: number | undefined;
  /** The member's quota. Negative if it has none; undefined if the member does not report it. */
  readonly quotaBytes?: number | undefined;
  /** Whether the member serves keys of the v2 API. */
  readonly hasV2Keys?: boolean | undefined;
  /** Why the member's data may be wrong (see {@link doubtOf}) or out of date. */
  readonly doubt?: string | undefined;
  /** Says which endpoints were passed over. */
  readonly warning?: string | undefined;
  /**
   * Returns the member's HashKV (etcd's hash of the key history) at a revision. Returns undefined
   * if the member was ever compacted, its database is too large to be hashed quickly, or the call
   * fails.
   */
  uncompactedHash?(revision: number): Promise<number | undefined>;
  /** Yields the member's database as a bbolt file, followed by its SHA-256 (32 bytes). */
  snapshot(signal: AbortSignal | undefined): AsyncIterable<SnapshotPart>;
}

/**
 * A member reads its whole database to compute HashKV, so one with a larger database is not asked.
 */
const MAX_HASHED_BYTES = 64 * 1024 * 1024;

/** An arbitrary key. Only the member's response matters, not whether the key exists. */
const PROBE_KEY = Buffer.from('health');

export interface SourceChoiceOptions extends ClusterChoiceOptions {
  readonly connect: (endpoint: string) => Promise<Client>;
  /** The clients' settings, for requests that are not gRPC. */
  readonly http: Omit<HttpServer, 'endpoint'>;
}

/** The member to back up, or why each endpoint cannot be used. */
export type SourceChoice =
  | { readonly endpoint: string; readonly source: SnapshotSource }
  | { readonly failures: readonly { readonly endpoint: string; readonly error: unknown }[] };

/**
 * Chooses the first member that is up to date, in the cluster that most endpoints serve. One with a
 * known fault is chosen only if there is no other. All endpoints are asked at once.
 * @throws ToolError if equally many endpoints serve different clusters
 */
export async function chooseMember(options: SourceChoiceOptions): Promise<SourceChoice> {
  // The failure of an endpoint becomes a warning or the error, so the client need not log it.
  const callOptions = (): CallOptions => ({ ...options.callOptions(), expected: 'any' });
  const clients = new Map<string, Promise<Client>>();
  const connect = (endpoint: string): Promise<Client> => {
    const client = clients.get(endpoint) ?? options.connect(endpoint);
    clients.set(endpoint, client);
    return client;
  };
  const candidates = options.endpoints.map((endpoint) => {
    const answer = connect(endpoint).then((client) => memberSource(client, callOptions));
    answer.catch(() => {});
    return { endpoint, answer };
  });
  const cluster = await chooseCluster({ ...options, connect });
  const rank = (endpoint: string): number => (cluster.unanswered.includes(endpoint) ? 1 : 0);
  const answeringFirst = candidates
    .filter(({ endpoint }) => cluster.endpoints.includes(endpoint))
    .sort((a, b) => rank(a.endpoint) - rank(b.endpoint));
  const doubtful: { endpoint: string; source: SnapshotSource }[] = [];
  const choose = async (endpoint: string, source: SnapshotSource): Promise<SourceChoice> => {
    const passedOver = doubtful
      .filter((other) => other.endpoint !== endpoint)
      .map((other) => `${other.endpoint} is not backed up: ${other.source.doubt}`);
    const warnings = [cluster.strayWarning, cluster.silenceWarning, ...passedOver];
    const warning = warnings.filter((text) => text !== undefined).join('; ') || undefined;
    const hasV2Keys = await servesV2Keys({ ...options.http, endpoint }, source.serverVersion);
    return { endpoint, source: { ...source, warning, hasV2Keys } };
  };
  const failures = [];
  for (const { endpoint, answer } of answeringFirst) {
    try {
      const source = await answer;
      if (source.clusterId !== (cluster.clusterId ?? source.clusterId)) {
        throw new ToolError('failed', 'it serves a different cluster than the other endpoints');
      }
      if (source.doubt === undefined) return await choose(endpoint, source);
      doubtful.push({ endpoint, source });
    } catch (error) {
      failures.push({ endpoint, error });
    }
  }
  const [first] = doubtful;
  return first === undefined ? { failures } : choose(first.endpoint, first.source);
}

export function standbyDoubt(source: readonly string[], reason: string): string {
  return `the standby could not catch up with its source ${source.join(',')}: ${reason}`;
}

/**
 * Checks that a member is up to date, and returns it as a source.
 * @param client a client that is connected only to this member
 * @param options limits of each call
 * @throws RpcError if the member does not answer, is a learner, or cannot reach a majority
 */
export async function memberSource(
  client: Client,
  options: () => CallOptions,
): Promise<SnapshotSource> {
  const { header, version, raftTerm, follow, errors, dbSize, dbSizeQuota } =
    await client.maintenance.status(options());
  const isStandby = follow !== undefined && follow.phase !== 'promoted';
  let lag: string | undefined;
  // A linearizable read waits until the member has applied everything that was committed before.
  // Without this read, an isolated member would return an outdated snapshot.
  await client.kv
    .range(
      { key: PROBE_KEY, keysOnly: true },
      { ...options(), ...(isStandby ? { expected: 'any' } : {}) },
    )
    .catch(async (error: unknown) => {
      if (isEtcdError(error, 'PermissionDenied')) return;
      if (!isStandby) throw error;
      // On a standby, a linearizable read needs the source. If the source is gone, a backup of the
      // standby matters more than ever. So settle for a linearizable list of members, which needs
      // only the standby's own cluster. Its state may be old, so the backup is doubtful.
      await client.cluster.memberList(true, options());
      const why = errors.length === 0 ? errorText(error) : errors.join('; ');
      lag = standbyDoubt(follow.endpoints, why);
    });
  return {
    clusterId: header?.clusterId ?? 0n,
    memberId: header?.memberId ?? 0n,
    serverVersion: version,
    raftTerm,
    revision: header?.revision,
    quotaBytes: dbSizeQuota || undefined,
    doubt: doubtOf({ header, errors }) ?? lag,
    async uncompactedHash(revision) {
      if (dbSize > MAX_HASHED_BYTES) return undefined;
      try {
        const answer = await client.maintenance.hashKv(revision, { ...options(), expected: 'any' });
        return answer.compactRevision > 0 ? undefined : answer.hash;
      } catch (error) {
        // The hash is only an extra check, so the backup goes on without it.
        if (error instanceof RpcError) return undefined;
        throw error;
      }
    },
    snapshot: (signal) => client.maintenance.snapshot({ signal }),
  };
}
