import { nodeFs } from '../../base/platform/files/node-fs.js';
import { findBucket, openDatabase } from '../../tools/offline/database/database.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { RestoreFlags } from './member-flags.js';

/** A member of the cluster that is restored. */
export interface RestoredMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Returns the members recorded in a snapshot, excluding learners.
 * @throws CommandFailure if there are no members, or a member has no name
 */
export async function membersIn(snapshot: string): Promise<readonly RestoredMember[]> {
  const { decodeMember } = await import('../../member/membership/member.js');
  const database = await openDatabase(nodeFs, snapshot);
  const members: RestoredMember[] = [];
  try {
    const bucket = await findBucket(database, 'members');
    for await (const rows of bucket?.rows() ?? []) {
      for (const [, value] of rows) {
        const { name, peerUrls, isLearner } = decodeMember(value.toString());
        if (!isLearner) members.push({ name, peerUrls });
      }
    }
  } finally {
    await database.close();
  }
  if (members.length > 0 && members.every(({ name }) => name !== '')) return members;
  const message = 'the backup does not name all members: list them with --initial-cluster';
  throw new CommandFailure(ExitCode.BadArguments, message);
}

/**
 * Returns the members of `--initial-cluster`.
 * @throws CommandFailure
 */
export async function membersOf(initialCluster: string): Promise<readonly RestoredMember[]> {
  const { parseInitialCluster } = await import('../../protocol/net/urls.js');
  try {
    return [...parseInitialCluster(initialCluster)].map(([name, urls]) => ({
      name,
      peerUrls: urls.map(({ text }) => text),
    }));
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    throw new CommandFailure(ExitCode.BadArguments, error.message, { cause: error });
  }
}

/** Returns the flags for restoring one member. The WAL is in the data directory. */
export function flagsOfMember(
  { name, peerUrls }: RestoredMember,
  members: readonly RestoredMember[],
  directory: string,
  flags: RestoreFlags,
): RestoreFlags {
  const urls = members.flatMap((member) => member.peerUrls.map((url) => `${member.name}=${url}`));
  return {
    ...flags,
    name,
    'data-dir': directory,
    'initial-cluster': urls.join(','),
    'initial-advertise-peer-urls': peerUrls.join(','),
  };
}
