/*
 * The rows in the bucket `meta` of a cluster that follows or followed another. etcd ignores them.
 */

const PREFIX = 'etcdkitFollow';

/** The value is an etcdkitpb.FollowState. */
export const FOLLOW_STATE_KEY = Buffer.from(PREFIX);

/** Rows whose keys begin with this hold the parts of a large request until its last part comes. */
export const FOLLOW_PART_PREFIX = Buffer.from(`${PREFIX}Part/`);

/** @param key of a row in the bucket `meta` */
export function isFollowRow(key: Buffer): boolean {
  return key.toString('latin1').startsWith(PREFIX);
}
