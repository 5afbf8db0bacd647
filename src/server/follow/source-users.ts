import { EMPTY_BYTES } from '../../base/bytes.js';
import type { AuthContents } from '../../member/auth/auth-store.js';
import { ROOT } from '../../member/auth/caller.js';
import { Role, User } from '../../protocol/proto/gen/authpb/auth.js';
import { CopiedUsers } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { Bucket } from '../../storage/backend/backend.js';
import { staleSnapshot } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { otherHistory, requireSameHistory } from './source-history.js';
import { type SourceSnapshot, withSourceSnapshot } from './source-snapshot.js';

const { auth } = SERVICES;

/**
 * Returns the users and roles in a snapshot.
 * @param isEnabled whether the source had authentication when the snapshot was asked for
 */
export async function usersOf(
  snapshot: SourceSnapshot,
  isEnabled: boolean,
): Promise<Omit<CopiedUsers, 'copy'>> {
  const values = async (bucket: Bucket): Promise<Buffer[]> => {
    const all: Buffer[] = [];
    for await (const rows of snapshot.rows(bucket)) all.push(...rows.map(([, value]) => value));
    return all;
  };
  const revision = await snapshot.get('auth', 'authRevision');
  const enabled = (await snapshot.get('auth', 'authEnabled'))?.[0] === 1;
  if (isEnabled && !enabled) throw staleSnapshot();
  return {
    enabled,
    users: (await values('authUsers')).map((value) => User.decode(value)),
    roles: (await values('authRoles')).map((value) => Role.decode(value)),
    sourceRevision: Number(revision?.readBigUInt64BE() ?? 0),
  };
}

/**
 * Makes the users and roles equal to the source's. Permissions come first, from the API. Only a
 * snapshot has the hashes of the passwords, so one is read if a password may have changed.
 * @param isFinal whether to also cover what etcd 3.4 does not show: a changed password
 */
export async function copyUsers(
  parts: FollowParts,
  signal: AbortSignal,
  isFinal = false,
): Promise<void> {
  const { member, source, log } = parts;
  const { copy, sourceAuthRevision } = member.following.state;
  const { enabled, revision } = await source.authStatus();
  if (revision === sourceAuthRevision && enabled === member.auth.enabled) return;
  // The check comes after the reading, so that it also covers a source that has changed meanwhile.
  const replace = async (users: Omit<CopiedUsers, 'copy'>): Promise<void> => {
    await requireSameHistory(parts, signal);
    await log.require({ $case: 'users', value: { ...users, copy } });
  };
  const own = member.auth.contents();
  const listed = await listUsers(parts, enabled, own);
  const isChanged = permissionsText(listed) !== permissionsText(own);
  const mayHaveNewPasswords = isChanged || isFinal || revision !== undefined;
  const lacksPasswords =
    listed.users.length > 0 && (mayHaveNewPasswords || sourceAuthRevision === 0);
  if (isChanged || (revision !== undefined && !lacksPasswords)) {
    const sourceRevision = lacksPasswords ? 0 : (revision ?? 0);
    await replace({ ...listed, sourceRevision });
  }
  if (!lacksPasswords) return;
  await replace(await withSourceSnapshot(parts, signal, (snapshot) => usersOf(snapshot, enabled)));
}

/** Users keep the passwords that they have here. A new user has none, and cannot log in yet. */
async function listUsers(
  { member, source }: FollowParts,
  enabled: boolean,
  own: AuthContents,
): Promise<AuthContents> {
  const known = new Map(own.users.map((user) => [user.name.toString(), user]));
  const users: User[] = [];
  const { header, users: names } = await source.call(auth.userList, {});
  // One of several endpoints may lead to another cluster.
  if (header?.clusterId !== member.following.state.sourceClusterId) throw otherHistory();
  for (const name of names) {
    const { roles } = await source.call(auth.userGet, { name });
    const { password = EMPTY_BYTES, options } = known.get(name) ?? {};
    users.push({ name: Buffer.from(name), password, roles, options });
  }
  const roles: Role[] = [];
  for (const role of (await source.call(auth.roleList, {})).roles) {
    const { perm } = await source.call(auth.roleGet, { role });
    roles.push({ name: Buffer.from(role), keyPermission: role === ROOT ? [] : perm });
  }
  return { enabled, users, roles };
}

/** The root role allows everything, whichever permissions are stored for it. */
function permissionsText({ enabled, users, roles }: AuthContents): string {
  const value = CopiedUsers.create({
    enabled,
    users: users.map(({ name, roles: granted }) => User.create({ name, roles: granted })),
    roles: roles.map((role) => (`${role.name}` === ROOT ? Role.create({ name: role.name }) : role)),
  });
  return CopiedUsers.encode(value).finish().toString('latin1');
}
