import { RpcError } from '../../protocol/proto/errors.js';
import type { SnapshotPart, SnapshotSource } from '../../tools/backup/snapshot-source.js';
import { withSnapshotHint } from '../cluster/snapshot-refusal.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { callFailure, type Session } from '../frame/connection/session.js';

/**
 * Chooses the source of a backup: the first up-to-date endpoint in the list. All endpoints are
 * queried concurrently.
 * @throws CommandFailure that says why each endpoint cannot be used. The source's snapshot throws
 *   such a failure too if the member sends none of it.
 */
export async function chooseSource(session: Session): Promise<SnapshotSource> {
  const { memberSource } = await import('../../tools/backup/snapshot-source.js');
  const candidates = session.endpoints.map((endpoint) => {
    const answer = session
      .client([endpoint])
      .then((client) => memberSource(client, () => session.deadline()));
    answer.catch(() => {});
    return { endpoint, answer };
  });
  const failures: CommandFailure[] = [];
  for (const { endpoint, answer } of candidates) {
    const refusal = (error: unknown) => unusable(session, endpoint, error);
    try {
      const source = await answer;
      return { ...source, snapshot: (signal) => begun(source.snapshot(signal), refusal) };
    } catch (error) {
      failures.push(await refusal(error));
    }
  }
  const hint = [...new Set(failures.flatMap((failure) => failure.hint ?? []))].join('\n');
  const [first] = failures;
  throw new CommandFailure(
    first?.exitCode ?? ExitCode.BadConnection,
    failures.map(({ message }) => message).join('\n'),
    { cause: first?.cause, ...(hint === '' ? {} : { hint }) },
  );
}

/** Passes the parts on. An error before the first part is a refusal, not a cut-off download. */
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
  return new CommandFailure(exitCode, message, hint === undefined ? { cause } : { cause, hint });
}
