import { nodeEnvironment } from '../../base/platform/process/node-environment.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { RpcError } from '../../protocol/proto/errors.js';
import {
  chooseMember,
  type SnapshotPart,
  type SnapshotSource,
} from '../../tools/files/snapshots/snapshot-source.js';
import { withSnapshotHint } from '../cluster/snapshot-refusal.js';
import { callFailure, type Session } from '../connection/session.js';
import { CommandFailure, ExitCode } from '../exit.js';

/*
 * Chooses the member that `backup run` and `backup follow` take a snapshot from.
 * `tools/files/snapshots/snapshot-source.ts` makes the choice. This file gives it the command's
 * connections, and turns the failure of each endpoint into a message and an exit code.
 */

/** Time limit for reading the metrics of a member. */
const METRICS_MILLIS = 2000;

/**
 * Returns the first endpoint that is up to date, of the cluster that most of the endpoints serve.
 * @throws CommandFailure that says why each endpoint cannot be used. Reading the snapshot of the
 *   result throws such a failure too, if the member refuses before it has sent anything
 */
export async function chooseSource(session: Session): Promise<SnapshotSource> {
  const choice = await chooseMember({
    endpoints: session.endpoints,
    connect: (endpoint) => session.client([endpoint]),
    callOptions: () => session.deadline(),
    clock: nodeClock,
    http: { tls: session.tls, environment: nodeEnvironment },
  });
  if ('source' in choice) {
    const { endpoint, source } = choice;
    const refusal = (error: unknown) => unusable(session, endpoint, error);
    return {
      ...source,
      quotaBytes: source.quotaBytes ?? (await quotaOf(session, endpoint)),
      snapshot: (signal) => begun(source.snapshot(signal), refusal),
    };
  }
  const failures = await Promise.all(
    choice.failures.map(({ endpoint, error }) => unusable(session, endpoint, error)),
  );
  const hint = [...new Set(failures.flatMap((failure) => failure.hint ?? []))].join('\n');
  const [first] = failures;
  throw new CommandFailure(
    first?.exitCode ?? ExitCode.BadConnection,
    failures.map(({ message }) => message).join('\n'),
    { cause: first?.cause, ...(hint === '' ? {} : { hint }) },
  );
}

/**
 * Reads a member's quota from its metrics, because before 3.6 etcd does not have it in its status.
 * Returns undefined if the metrics cannot be read; a restore then estimates the quota.
 */
async function quotaOf({ tls }: Session, endpoint: string): Promise<number | undefined> {
  const { readMetrics } = await import('../../client/server-metrics.js');
  const source = { endpoint, path: '/metrics', tls, environment: nodeEnvironment };
  const text = await readMetrics(source, METRICS_MILLIS).catch(() => '');
  return Number(/^etcd_server_quota_backend_bytes (\S+)$/m.exec(text)?.[1]) || undefined;
}

/**
 * Yields the parts of a snapshot. An error before the first part is passed to `refusal`, so that
 * the user is told that the member has refused, not that the download was cut off.
 */
async function* begun(
  parts: AsyncIterable<SnapshotPart>,
  refusal: (error: RpcError) => Promise<CommandFailure>,
): AsyncGenerator<SnapshotPart> {
  let hasBegun = false;
  try {
    for await (const part of parts) {
      hasBegun = true;
      yield part;
    }
  } catch (error) {
    throw hasBegun || !(error instanceof RpcError) ? error : await refusal(error);
  }
}

async function unusable(
  session: Session,
  endpoint: string,
  error: unknown,
): Promise<CommandFailure> {
  const told = await session.explained(callFailure(error, ExitCode.BadConnection));
  const { exitCode, cause, hint } = withSnapshotHint(told);
  const message = `cannot back up ${endpoint}: ${told.message}`;
  return new CommandFailure(exitCode, message, { cause, hint });
}
