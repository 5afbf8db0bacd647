import { etcdkitLine } from '../../../base/command-variables.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { RestoreWords } from '../../../base/recovery-target.js';
import { shellWord } from '../../../base/shell-word.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Member } from '../../../member/membership/member.js';
import type { MemberTarget } from '../../files/snapshot-restore/data-directories.js';
import { storedMembers } from '../../files/snapshot-restore/stored-members.js';
import { revisionFlags } from '../segments/chain.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';

/** Who a restored member is, and who the others are. */
type MemberSettings = Pick<MemberTarget, 'name' | 'peerUrls' | 'initialCluster'>;

/** With etcd's default name and peer URL, as a cluster of its own. */
const LOCAL_COPY = '--initial-cluster=default=http://localhost:2380';

/** The members that a snapshot records. A restore takes from them what its flags do not say. */
export class KnownMembers {
  readonly #members: readonly Member[];
  readonly #isUnreadable: boolean;

  private constructor(members: readonly Member[] | undefined) {
    // A member that was added but has never started has no name, and no machine to restore it on.
    this.#members = (members ?? []).filter(({ name }) => name !== '');
    this.#isUnreadable = members === undefined;
  }

  static async of(snapshot: string): Promise<KnownMembers> {
    const members = await storedMembers(nodeFs, snapshot).catch((error: unknown) => {
      if (error instanceof SyntaxError) return undefined;
      throw error;
    });
    return new KnownMembers(members);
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
    if (this.#members.length < 2) return undefined;
    const others = this.names.filter((each) => each !== name);
    // The latest state moves on while a backup follower runs.
    const state = backup && sameStateFlags(backup);
    return `Restore ${others.map(shellWord).join(', ')} in the same way${state ? `, with ${state}` : ''}: the backup has them as members too.`;
  }

  /**
   * Returns the settings of the member that the user means: the one of that name, or the only one.
   * Undefined if the snapshot has no members.
   * @param words the running restore, which a refusal repeats
   * @throws ToolError if that is open. A cluster of one member would be no safe default, because the
   *   same command on each machine would split the cluster
   */
  choose(
    name: string | undefined,
    words: RestoreWords,
    backup: RecoveredSnapshot | undefined,
  ): MemberSettings | undefined {
    if (this.#isUnreadable) {
      const message = 'the members in the backup cannot be read: list them with --initial-cluster';
      throw new ToolError('invalid-argument', message);
    }
    const [first, second] = this.#members;
    if (first === undefined) return undefined;
    if (second === undefined) {
      const renamed = { ...first, name: name ?? first.name };
      return new KnownMembers([renamed]).settingsOf(renamed.name);
    }
    const named = name === undefined ? undefined : this.settingsOf(name);
    if (named !== undefined) return named;
    const names = this.names.toSorted();
    const lack = name === undefined ? '--name must say which one this is' : `none is ${name}`;
    const message = `the backup has the members ${names.join(', ')}, and ${lack}. Nothing was restored.`;
    const line = (flag: string): string => `  ${repeatedWith(flag, words, backup)}`;
    const hint = [
      'to restore the cluster, run on each machine the line of its member:',
      ...names.map((each) => line(`--name=${each}`)),
      'for a local copy, which is a cluster of its own:',
      line(LOCAL_COPY),
    ];
    throw new ToolError('invalid-argument', shownText(message), { hint: hint.join('\n') });
  }
}

/** Returns the running restore with a flag in place of its `--name`, and for the same state. */
function repeatedWith(
  flag: string,
  { command }: RestoreWords,
  backup: RecoveredSnapshot | undefined,
): string {
  const typed = command.slice(1);
  const kept = typed.filter((word, at) => !/^--name(=|$)/.test(word) && typed[at - 1] !== '--name');
  // The latest state moves on while a backup follower runs, but all members need the same one.
  const isFixed = kept.some((word) => /^--(rev|time|until|timeline)(=|$)/.test(word));
  const state = isFixed || backup === undefined ? [] : (sameStateFlags(backup)?.split(' ') ?? []);
  const end = kept.includes('--') ? kept.indexOf('--') : kept.length;
  const added = [...state.filter((word) => !kept.includes(word)), flag];
  return etcdkitLine(kept.toSpliced(end, 0, ...added));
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
 * @param member what the full backup has for the restored member
 * @param isNamed whether the command has a `--name` already
 * @throws ShortfallError if the members are known to have changed up to the restored revision
 */
export async function requireCurrentMembers(
  backup: RecoveredSnapshot | undefined,
  member?: MemberSettings,
  isNamed = true,
): Promise<void> {
  if (!backup?.hasOtherMembers) return;
  const known = await KnownMembers.of(backup.path);
  const any = member ?? known.settingsOf(known.names[0] ?? '');
  const recorded = any?.initialCluster ?? 'NAME=PEER_URL,...';
  const name = member && !isNamed ? ` --name=${shellWord(member.name)}` : '';
  const own = member ? `${name} --initial-advertise-peer-urls=${shellWord(member.peerUrls)}` : '';
  const text = `the backup has the members as of ${backup.manifest?.startedAt}, and they may have been different at revision ${backup.revision}`;
  const hint = `name the members. For those of the backup, add --initial-cluster=${shellWord(recorded)}${own}`;
  requireNoShortfall([{ kind: 'unconfirmed', text, hint }], 'nothing was restored');
}
