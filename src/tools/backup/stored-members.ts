import { createHash } from 'node:crypto';
import type { Fs } from '../../base/platform/files/fs.js';
import { decodeMember, type Member } from '../../member/membership/member.js';
import { openDatabase, rowsOf } from '../files/database/database.js';

const DIGEST_CHARACTERS = 16;

/**
 * Returns the members that a snapshot records, without the learners.
 * @throws SyntaxError if one cannot be read
 */
export async function storedMembers(fs: Fs, snapshot: string): Promise<Member[]> {
  const database = await openDatabase(fs, snapshot);
  const rows = await rowsOf(database, 'members').finally(() => database.close());
  const members = rows.map(([, value]) => decodeMember(value.toString()));
  return members.filter(({ isLearner }) => !isLearner);
}

/** Returns a text that changes with what a restore takes from a list of members. */
export function membersDigest(members: readonly Pick<Member, 'name' | 'peerUrls'>[]): string {
  const lines = members.map(({ name, peerUrls }) => JSON.stringify([name, peerUrls.toSorted()]));
  return createHash('sha256').update(lines.sort().join()).digest('hex').slice(0, DIGEST_CHARACTERS);
}
