import type { ProgramName } from '../../catalog/programs.js';
import { badArguments } from '../../exit.js';

/**
 * Refuses arguments of a command that takes none. etcdctl ignores them, so that `endpoint health HOST`
 * answers for the default endpoint. Under that name, this stays.
 * @throws CommandFailure
 */
export function refuseStrayArguments(positionals: readonly string[], program: ProgramName): void {
  if (program !== 'etcdkit' || positionals.length === 0) return;
  throw badArguments('this command takes no arguments', { hint: '--endpoints names the members' });
}
