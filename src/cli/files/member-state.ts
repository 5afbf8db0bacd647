import { nodeFs } from '../../base/platform/files/node-fs.js';
import { type MemberState, memberState } from '../../tools/replay/latest/member-state.js';
import type { Source } from '../../tools/sources/open/open-source.js';
import type { ProgramName } from '../catalog/programs.js';

/**
 * Returns a source as one database, for a command that reads the whole file. A data directory gets
 * the changes of its WAL, except under the names of etcd's programs, which know no WAL.
 * @param revision the last revision that the command reads; default: the latest
 */
export async function stateOfSource(
  source: Source,
  program: ProgramName = 'etcdkit',
  revision?: number,
): Promise<MemberState> {
  const path = await source.path();
  if (program !== 'etcdkit') return { path, isOfDirectory: false, shortfalls: [] };
  const temporaryDirectory = () => source.temporaryDirectory();
  return memberState(nodeFs, path, { name: source.name, temporaryDirectory, revision });
}
