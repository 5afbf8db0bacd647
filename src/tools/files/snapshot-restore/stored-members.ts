import { createHash } from 'node:crypto';
import type { Fs } from '../../../base/platform/files/fs.js';
import { decodeMember, type Member } from '../../../member/membership/member.js';
import { rowsOf } from '../../../storage/offline/database.js';
import { withDatabase } from '../database/database.js';

/*
 * The members of a cluster as its snapshot records them. A restore takes their names and peer URLs
 * from here if the user gives none.
 */

const DIGEST_CHARACTERS = 16;

/**
 * Returns the members that a snapshot records, without the learners.
 * @throws SyntaxError if one cannot be read
 */
export async function storedMembers(fs: Fs, snapshot: string): Promise<Member[]> {
  const rows = await withDatabase(fs, snapshot, (database) => rowsOf(database, 'members'));
  const members = rows.map(([, value]) => decodeMember(value.toString()));
  return members.filter(({ isLearner }) => !isLearner);
}

/**
 * Returns a hash of the names and peer URLs of members, which is all that a restore takes from
 * them. Comparing two such hashes shows whether a backup's list of members is out of date.
 */
export function membersDigest(members: readonly Pick<Member, 'name' | 'peerUrls'>[]): string {
  const lines = members.map(({ name, peerUrls }) => JSON.stringify([name, peerUrls.toSorted()]));
  return createHash('sha256').update(lines.sort().join()).digest('hex').slice(0, DIGEST_CHARACTERS);
}
