import { KnownMembers } from '../../tools/backup/restore/known-members.js';
import type { RecoveredSnapshot } from '../../tools/backup/restore/recovered-snapshot.js';
import type { BackupRestoreFlags } from './restore-flags.js';

/**
 * Completes the flags of `backup restore` with the members that the backup records. If `--name` is
 * one of them, its peer URLs and the other members are filled in, so the user need not type them.
 * Flags that the user has given always win. Also returns what to tell the user about the members
 * after the restore.
 */
export async function withKnownMembers(
  snapshot: RecoveredSnapshot,
  flags: BackupRestoreFlags,
  given: ReadonlySet<string>,
): Promise<{ readonly flags: BackupRestoreFlags; readonly notices: readonly string[] }> {
  if (given.has('initial-cluster') || given.has('initial-advertise-peer-urls')) {
    return { flags, notices: [] };
  }
  const outdated = snapshot.hasOtherMembers ? [`Warning: ${outdatedMembersText(snapshot)}`] : [];
  if (flags['all-members']) return { flags, notices: outdated };
  const known = await KnownMembers.of(snapshot.path);
  const own = given.has('name') ? known.settingsOf(flags.name) : undefined;
  if (own === undefined) {
    const { name, 'initial-advertise-peer-urls': peerUrls } = flags;
    const warning = known.replacementWarning({ name, peerUrls });
    return { flags, notices: warning === undefined ? [] : [`Warning: ${warning}`] };
  }
  const { peerUrls, initialCluster } = own;
  const others = known.othersNotice(flags.name);
  return {
    flags: { ...flags, 'initial-advertise-peer-urls': peerUrls, 'initial-cluster': initialCluster },
    notices: others === undefined ? outdated : [...outdated, others],
  };
}

export function outdatedMembersText({ manifest, revision }: RecoveredSnapshot): string {
  return `the members are restored as of ${manifest?.startedAt}. They may have been different at revision ${revision}; to choose others, restore with --initial-cluster.`;
}
