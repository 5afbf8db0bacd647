import { resolve } from 'node:path';
import { isoText } from '../../base/period.js';
import { goErrorText } from '../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { shellWord } from '../../base/shell-word.js';
import { shownText } from '../../base/shown-key.js';
import { nodeName } from '../../tools/backup/included/archive-name.js';
import { untriedKeyNotes } from '../../tools/backup/included/at-rest-keys.js';
import { outdatedMembersText } from '../../tools/backup/restore/known-members.js';
import {
  memberStartedBy,
  missingFileWarning,
  type NodePlan,
  planNode,
  staticPodFlag,
} from '../../tools/backup/restore/node-plan.js';
import {
  initialClusterFor,
  type PodMember,
  podMemberIn,
} from '../../tools/backup/restore/pod-member.js';
import type { RecoveredSnapshot } from '../../tools/backup/restore/recovered-snapshot.js';
import { restoreFiles } from '../../tools/backup/restore/restore-files.js';
import type { DecryptionKeys } from '../../tools/encryption/encryption-keys.js';
import { hasMember } from '../../tools/files/snapshot-restore/restore-target.js';
import { locationIn } from '../../tools/stores/locations.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import type { ParsedArguments } from '../frame/args/flag-set.js';
import { dataDirectoryOf } from '../frame/bases/restore-command.js';
import { THIS_NODE } from '../frame/connection/static-pod.js';
import type { NodeReport } from './node-report.js';
import { type BACKUP_RESTORE_FLAGS, dataTargetOf } from './restore-flags.js';
import { keyFlagsOf } from './restore-words.js';

/*
 * Applies `--kubeadm`, `--static-pod`, `--with-files` and `--files-to` to `backup restore`: turns the
 * plan of `tools/backup/restore/node-plan.ts` into the flags that the user would otherwise type.
 */

type Input = ParsedArguments<typeof BACKUP_RESTORE_FLAGS>;

/** The flags that all members of a cluster must be restored with. */
const SHARED_FLAGS = [
  'initial-cluster',
  'initial-cluster-token',
  'disable-auth',
  'skip-hash-check',
] as const;

export interface NodeOptions {
  readonly typed: Input;
  readonly staticPods: string | undefined;
  readonly warn: (warning: string) => void;
}

export class NodeRestore {
  readonly #options: NodeOptions;
  readonly #localMember: PodMember | undefined;
  /** The directory below which the included files are written, if they are wanted. */
  readonly #root: string | undefined;

  private constructor(options: NodeOptions, localMember: PodMember | undefined) {
    const { flags } = options.typed;
    this.#options = options;
    this.#localMember = localMember;
    this.#root = flags['with-files'] ? '/' : flags['files-to'] || undefined;
  }

  /**
   * Reads this machine's manifest, if it has one.
   * @throws CommandFailure
   */
  static async begin(options: NodeOptions): Promise<NodeRestore> {
    const { staticPods, typed } = options;
    const isOneMember = dataTargetOf(typed) === 'directories' && !typed.flags['all-members'];
    if (
      isOneMember &&
      typed.flags['with-files'] &&
      staticPods === undefined &&
      !typed.given.has('data-dir')
    )
      throw badArguments(
        '--with-files needs a destination for the data: --kubeadm, --static-pod, --data-dir or --to-snapshot',
      );
    if (staticPods === undefined || !isOneMember)
      return new NodeRestore({ ...options, staticPods: undefined }, undefined);
    return new NodeRestore(options, await podMemberIn(THIS_NODE, staticPods));
  }

  /** The flags as far as they are known before the backup is read; undefined without a directory. */
  get earlyInput(): Input | undefined {
    const { typed, staticPods } = this.#options;
    if (this.#localMember !== undefined) return withMember(typed, this.#localMember);
    return staticPods === undefined || typed.given.has('data-dir') ? typed : undefined;
  }

  /**
   * Returns the plan with the complete flags; no plan if neither a manifest nor files are concerned.
   * @throws CommandFailure, ToolError
   */
  async plan(
    snapshot: RecoveredSnapshot,
    keys: DecryptionKeys | undefined,
  ): Promise<{ readonly input: Input; readonly plan?: NodePlan }> {
    const { typed, staticPods, warn } = this.#options;
    if (staticPods === undefined && this.#root === undefined) return { input: typed };
    const plan = await planNode(snapshot, {
      staticPods,
      keys,
      thisNode: THIS_NODE,
      localMember: this.#localMember,
      filesRoot: this.#root,
      node: typed.flags.node || undefined,
      name: typed.given.has('name') ? typed.flags.name : undefined,
    });
    const started = plan.files && (await memberStartedBy(plan.files));
    if (staticPods !== undefined && plan.member === undefined) this.#tellNoManifest(started);
    const input = plan.member ? await withCluster(withMember(typed, plan.member), snapshot) : typed;
    const isInPlace = this.#root !== undefined && resolve(this.#root) === resolve('/');
    if (isInPlace && started !== undefined) await requireDataOf(started, input, plan);
    if (plan.member !== undefined) await requireNoOldMember(input);
    if (
      plan.member !== undefined &&
      snapshot.hasOtherMembers &&
      !typed.given.has('initial-cluster')
    )
      warn(outdatedMembersText(snapshot));
    for (const warning of plan.files?.warnings ?? []) warn(warning);
    return { input, plan };
  }

  /** @throws CommandFailure, unless the flags already say what the manifest would */
  #tellNoManifest(included: PodMember | undefined): void {
    const { typed, staticPods, warn } = this.#options;
    const message = `neither this machine nor the backup has a manifest of kubeadm's etcd in ${staticPods}`;
    if (typed.given.has('name') && typed.given.has('data-dir')) {
      warn(`${message}, so --name and --data-dir are used instead`);
      return;
    }
    const hint = included
      ? `the backup has one for ${staticPodFlag(included)}`
      : 'if you have moved it, name it with --static-pod FILE; only root may read it\nk3s, RKE2, Talos and OpenShift restore a snapshot file themselves, which --to-snapshot FILE writes';
    throw new CommandFailure(ExitCode.Error, message, { hint });
  }

  /**
   * Writes the files, after the data, and returns what to report.
   * @param location the store or the file, as the user has named it
   * @throws CommandFailure
   */
  async finish(
    plan: NodePlan,
    snapshot: RecoveredSnapshot,
    location: string,
    flags: Input['flags'],
  ): Promise<NodeReport> {
    const { typed, warn } = this.#options;
    const { files, member, atRest } = plan;
    const root = this.#root;
    const restore = this.#sameStateCommand(snapshot, location);
    const filesCommand = (to: string): string =>
      `${restore} --node=${files?.archive.node ?? nodeName(flags.name)} --files-to=${shellWord(to)}`;
    if (files !== undefined && root !== undefined) {
      const warning = await restoreFiles(files.tree, root).catch((cause: unknown) => {
        const hint = `correct that, and restore the remaining files with:\n  ${filesCommand(root)}`;
        throw new CommandFailure(ExitCode.Io, shownText(goErrorText(cause)), { cause, hint });
      });
      if (warning !== undefined) warn(warning);
    }
    for (const note of untriedKeyNotes(atRest)) warn(note);
    const isLocal = member !== undefined && member === this.#localMember;
    const lack = isLocal ? await missingFileWarning(member) : undefined;
    if (lack !== undefined) warn(lack);
    const hasFilesOf = (name: string): boolean => plan.storedNodes.includes(nodeName(name));
    const mayLackFiles = !isLocal || (lack !== undefined && hasFilesOf(flags.name));

    const names = new Set(
      flags['initial-cluster'].split(',').map((each) => each.split('=')[0] ?? ''),
    );
    const unstored = [...names].filter((name) => name !== flags.name && !hasFilesOf(name));
    if (member !== undefined && flags['with-files'] && unstored.length > 0)
      warn(
        `the backups have no files of ${shownText(unstored.join(', '))}. If those nodes are lost, leave them out of --initial-cluster, and let them join later`,
      );
    const otherCommand = (pod: PodMember, name: string): string =>
      [
        `${restore} ${staticPodFlag(pod)}${flags['with-files'] && hasFilesOf(name) ? ' --with-files' : ''}`,
        ...SHARED_FLAGS.filter((flag) => typed.given.has(flag)).map((flag) =>
          shellWord(`--${flag}=${flags[flag]}`),
        ),
        `--bump-revision=${flags['bump-revision']} --mark-compacted --name=${shellWord(name)}`,
      ].join(' ');
    return {
      atRest,
      files: files && root !== undefined ? { ...files, root } : undefined,
      pod: member && {
        member,
        restoredDirectory: dataDirectoryOf(flags),
        isLocal,
        filesCommand: flags['with-files'] || !mayLackFiles ? undefined : filesCommand('/'),
        otherCommands: [...names]
          .filter((name) => name !== flags.name)
          .sort()
          .map((name) => otherCommand(member, name)),
      },
    };
  }

  /** Returns a command for exactly this state. The latest one changes once a member runs again. */
  #sameStateCommand(
    { isChosen, manifest, revision, timeline, stored }: RecoveredSnapshot,
    location: string,
  ): string {
    const { typed } = this.#options;
    const backup = isChosen && manifest ? locationIn(location, manifest.name) : location;
    // A time, or a backup's name alone, also chooses among the files of one revision.
    const { untilMillis } = stored ?? {};
    let state = [backup, `--rev=${revision}`];
    if (revision === undefined || untilMillis !== undefined) state = [backup];
    if (typed.flags.time !== '' && untilMillis !== undefined)
      state = [location, `--timeline=${timeline}`, `--time=${isoText(untilMillis)}`];
    return `etcdkit backup restore ${[...state, ...keyFlagsOf(typed.flags)].map(shellWord).join(' ')}`;
  }
}

/** Flags that the user has given win. */
function withDefaults(input: Input, defaults: Readonly<Record<string, string | undefined>>): Input {
  const added = Object.entries(defaults).filter(([name, value]) => value && !input.given.has(name));
  return {
    ...input,
    flags: { ...input.flags, ...Object.fromEntries(added) },
    given: new Set([...input.given, ...added.map(([name]) => name)]),
  };
}

/** @throws CommandFailure if `--name` is another member, which would get this one's URLs */
function withMember(input: Input, member: PodMember): Input {
  const { flags, given } = input;
  if (given.has('name') && flags.name !== member.name) {
    const message = `${member.manifest} runs the member ${member.name}, not ${flags.name}`;
    const hint =
      'to restore the member of another node, give --for kubernetes instead of the manifest';
    throw badArguments(shownText(message), { hint });
  }
  const isElsewhere =
    given.has('data-dir') && resolve(flags['data-dir']) !== resolve(member.directory);
  return withDefaults(input, {
    name: member.name,
    'data-dir': member.directory,
    'wal-dir': isElsewhere ? undefined : member.walDirectory,
    'initial-advertise-peer-urls': member.peerUrls,
    'initial-cluster-token': member.token,
  });
}

async function withCluster(input: Input, { path }: RecoveredSnapshot): Promise<Input> {
  if (input.given.has('initial-cluster')) return input;
  const { name, 'initial-advertise-peer-urls': peerUrls } = input.flags;
  return withDefaults(input, {
    'initial-cluster': await initialClusterFor({ name, peerUrls }, path),
  });
}

/** @throws CommandFailure if the kubelet would start a member without its data, as a new cluster */
async function requireDataOf(
  started: PodMember,
  input: Input,
  { member }: NodePlan,
): Promise<void> {
  const isRestored =
    member !== undefined && resolve(input.flags['data-dir']) === resolve(started.directory);
  const isFilesOnly = dataTargetOf(input) === 'nothing';
  if (isRestored || (isFilesOnly && (await hasMember(nodeFs, started.directory)))) return;
  const message = `${started.manifest} would start etcd in ${started.directory}, without the restored member`;
  const hint = `${staticPodFlag(started)} --with-files, without another target, restores both; --files-to DIR writes the files elsewhere`;
  throw badArguments(shownText(message), { hint });
}

/** @throws CommandFailure with the steps for a static pod, which restarts if it is only killed */
async function requireNoOldMember({ flags }: Input): Promise<void> {
  if (flags['if-missing'] || !(await hasMember(nodeFs, flags['data-dir']))) return;
  const hint =
    'to replace it, move the manifests out of their directory, wait until etcd has stopped, and move the old data away\nif a restore was interrupted after the data, repeat it with --files-to / in place of --with-files';
  throw new CommandFailure(ExitCode.Error, `${shellWord(flags['data-dir'])} already has a member`, {
    hint,
  });
}
