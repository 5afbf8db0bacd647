import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { shellWord } from '../../../base/shell-word.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import type { Member } from '../../../member/membership/member.js';
import type { MemberTarget } from '../../files/snapshot-restore/data-directories.js';
import { storedMembers } from '../../files/snapshot-restore/stored-members.js';
import { revisionFlags } from '../segments/chain.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';

/** Who a restored member is, and who the others are. */
type MemberSettings = Pick<MemberTarget, 'name' | 'peerUrls' | 'initialCluster'>;

/**
 * The members that a snapshot records. When one data directory is restored, they let `--name` alone
 * bring back a member with its peer URLs, and show when the default settings would give a different
 * cluster than the one that was backed up.
 */
export class KnownMembers {
  readonly #members: readonly Member[];

  private constructor(members: readonly Member[]) {
    this.#members = members;
  }

  /**
   * Reads the members of a snapshot. An incomplete list is of no use, so the result is empty if a
   * member cannot be read, or has never started and so has no name.
   */
  static async of(snapshot: string): Promise<KnownMembers> {
    const members = await storedMembers(nodeFs, snapshot).catch((error: unknown) => {
      if (error instanceof SyntaxError) return [];
      throw error;
    });
    return new KnownMembers(members.every(({ name }) => name !== '') ? members : []);
  }

  get names(): string[] {
    return this.#members.map(({ name }) => name);
  }

  /** Returns the settings that the member with this name had; undefined if there is none. */
  settingsOf(name: string): MemberSettings | undefined {
    const member = this.#members.find((each) => each.name === name);
    const urls = this.#members.flatMap((each) => each.peerUrls.map((url) => `${each.name}=${url}`));
    return member && { name, peerUrls: member.peerUrls.join(), initialCluster: urls.join() };
  }

  /** Says who else must be restored before the member with this name can serve. */
  othersNotice(name: string, backup: RecoveredSnapshot | undefined): string | undefined {
    const others = this.#members.filter((each) => each.name !== name).map((each) => each.name);
    if (others.length === 0) return undefined;
    // The latest state moves on while a backup follower runs.
    const state = backup && sameStateFlags(backup);
    return `Restore ${others.map(shellWord).join(', ')} in the same way${state ? `, with ${state}` : ''}: the backup has them as members too.`;
  }

  /**
   * For a restore that creates a cluster of the one given member: returns a warning if the backup
   * has other members, and says how to keep those.
   */
  replacementWarning({
    name,
    peerUrls,
  }: Omit<MemberSettings, 'initialCluster'>): string | undefined {
    const [only, second] = this.#members;
    if (only === undefined) return undefined;
    const restored = `the restored cluster has a single member, ${name}, with the peer URL ${peerUrls}`;
    if (second !== undefined) {
      const names = this.#members.map((each) => shellWord(each.name)).join(', ');
      return `${restored}, but the backup has ${names}; to keep them, restore with --all-members, or each with its --name`;
    }
    // If the backup's only member has the same name and listens on loopback, nothing is lost: no
    // other machine can depend on its peer URL.
    const isLocal = only.peerUrls.every((url) => /^\w+:\/\/(localhost|127\.0\.0\.1):/.test(url));
    if (only.name === name && isLocal) return undefined;
    const had = `the member ${shellWord(only.name)} with ${only.peerUrls.map(shellWord).join()}`;
    return `${restored}, but the backup has ${had}; to keep that, restore with --name=${shellWord(only.name)}`;
  }
}

/** Returns the flags that choose the same state of a store again; undefined for a named backup. */
export function sameStateFlags({
  isChosen,
  revision,
  timeline,
  stored,
  usersShortfalls,
}: RecoveredSnapshot): string | undefined {
  const consent = usersShortfalls.length > 0 ? '--allow-incomplete' : undefined;
  if (!isChosen || revision === undefined) return consent;
  const hasSeveral = (stored?.inventory.timelines.length ?? 0) > 1;
  const flags = revisionFlags({ timeline: hasSeveral ? timeline : undefined }, revision);
  return consent === undefined ? flags : `${flags} ${consent}`;
}

/**
 * For a restore that takes its members from the full backup. A cluster of outdated ones may never
 * reach a quorum.
 * @param peerUrls those that the full backup has for the restored member
 * @throws ShortfallError if the members are known to have changed up to the restored revision
 */
export async function requireCurrentMembers(
  backup: RecoveredSnapshot | undefined,
  peerUrls?: string,
): Promise<void> {
  if (!backup?.hasOtherMembers) return;
  const known = await KnownMembers.of(backup.path);
  const recorded = known.settingsOf(known.names[0] ?? '')?.initialCluster ?? 'NAME=PEER_URL,...';
  const own = peerUrls === undefined ? '' : ` --initial-advertise-peer-urls=${shellWord(peerUrls)}`;
  const text = `the backup has the members as of ${backup.manifest?.startedAt}, and they may have been different at revision ${backup.revision}`;
  const hint = `name the members. For those of the backup, add --initial-cluster=${shellWord(recorded)}${own}`;
  requireNoShortfall([{ kind: 'unconfirmed', text, hint }], 'nothing was restored');
}
