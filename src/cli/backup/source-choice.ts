import type { SnapshotSource } from '../../backup/snapshot-source.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Session } from '../session.js';

/**
 * Chooses the source of a backup: the first up-to-date endpoint in the list. All endpoints are
 * queried concurrently.
 * @throws CommandFailure that says why each endpoint cannot be used
 */
export async function chooseSource(session: Session): Promise<SnapshotSource> {
  const { memberSource } = await import('../../backup/snapshot-source.js');
  const { callFailure } = await import('../session.js');
  const answers = session.endpoints.map(async (endpoint) => {
    const client = await session.client([endpoint]);
    return memberSource(client, () => session.deadline());
  });
  for (const answer of answers) answer.catch(() => {});
  const failures: CommandFailure[] = [];
  for (const [index, answer] of answers.entries()) {
    try {
      return await answer;
    } catch (error) {
      const prefix = `cannot back up ${session.endpoints[index]}`;
      const told = await session.explained(callFailure(error, ExitCode.BadConnection));
      const { exitCode, cause, hint } = told;
      const message = `${prefix}: ${told.message}`;
      failures.push(
        new CommandFailure(exitCode, message, hint === undefined ? { cause } : { cause, hint }),
      );
    }
  }
  const hint = failures.flatMap((failure) => failure.hint ?? []).join('\n');
  const [first] = failures;
  throw new CommandFailure(
    first?.exitCode ?? ExitCode.BadConnection,
    failures.map(({ message }) => message).join('\n'),
    { cause: first?.cause, ...(hint === '' ? {} : { hint }) },
  );
}
