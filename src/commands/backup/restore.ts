import type { LogLevel } from '../../base/logger.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { shellWord } from '../../base/shell-word.js';
import { contextOf, staticPodsOf, withContext } from '../../cli/backup/backup-context.js';
import { backupFailure } from '../../cli/backup/backup-failure.js';
import { requireWholeNode } from '../../cli/backup/node-report.js';
import { NodeRestore } from '../../cli/backup/node-restore.js';
import { putBackKeys } from '../../cli/backup/partial-restore.js';
import {
  type BackupRestoreFlags,
  checkRestoreFlags,
  dataTargetOf,
  BACKUP_RESTORE_FLAGS as FLAGS,
  resolvedInput,
} from '../../cli/backup/restore-flags.js';
import { type RestoreReport, reportJson, reportText } from '../../cli/backup/restore-report.js';
import { restoreWords } from '../../cli/backup/restore-words.js';
import { snapshotOutput } from '../../cli/backup/snapshot-output.js';
import { chosenLocation, storeArguments, warningsTo } from '../../cli/backup/store-arguments.js';
import { decodeOptions } from '../../cli/decoding/decode-flags.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import {
  dataDirectoryOf,
  memberOf,
  RestoreCommand,
} from '../../cli/frame/bases/restore-command.js';
import { PROGRAMS, type ProgramName, type Section } from '../../cli/frame/catalog/programs.js';
import { harmlessVariables } from '../../cli/frame/connection/environment.js';
import { callFailure, Session } from '../../cli/frame/connection/session.js';
import { isJson } from '../../cli/reading.js';
import { sourceOptions } from '../../cli/sources/named-source.js';
import { chosenState } from '../../cli/sources/source-flags.js';
import { RpcError } from '../../protocol/proto/errors.js';
import type { RecoveredSnapshot } from '../../tools/backup/restore/recovered-snapshot.js';
import {
  type RestoreDestination,
  type RestoredData,
  restore,
  revisionBumpFor,
} from '../../tools/backup/restore/restore.js';
import { hasMember } from '../../tools/files/snapshot-restore/restore-target.js';
import {
  type Source,
  type SourceOptions,
  withSource,
} from '../../tools/sources/open/open-source.js';

type Input = ParsedArguments<typeof FLAGS>;
/** Unpacks the chosen state, at `keptPrefix` if that is given, and runs `work` with it. */
type WithBackup = (
  keptPrefix: string | undefined,
  work: (backup: RecoveredSnapshot, source: Source) => Promise<void>,
) => Promise<void>;

/**
 * `backup restore`, which only etcdkit has: creates data directories from a backup, or puts some of
 * its keys back into a running cluster.
 */
export default class BackupRestore extends RestoreCommand {
  static override summary = 'Restores a backup to data directories or a running cluster';
  static override description =
    'Restores the latest state in a directory or bucket to a new data directory: the last full backup plus the incremental backups after it. For point-in-time recovery, use --time, --rev and --timeline. To restore one specific backup, give --tag, a name from "backup list" or a file. If --name is a member in the backup, its peer URLs are kept. The data is verified against the manifests first, and each directory is created atomically.\n\nWith --kubeadm or --static-pod, takes the name, URLs and directory from the manifest of etcd, on this node or else in the backup, and implies --for kubernetes. --with-files also puts the included files back. Exits with 7 if those are incomplete, or the node lacks an at-rest key.\n\nIf --to is a running cluster, restores the keys with a prefix into it instead, or the Kubernetes objects selected by --namespace, --kind and --name.';
  static override knownAs = [
    'restore [latest] [-r|--repo=DIR] [-t|--target|--to=NEW_DIR=restored.etcd] => --from DIR --to NEW_DIR',
    'restore BACKUPS [-t|--target|--to=NEW_DIR=restored.etcd] => --from BACKUPS --to NEW_DIR',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage =
    'backup restore [options] [key --prefix] --from <backups> --to <data dir or cluster>';
  static override examples = [
    '<%= config.bin %> backup restore --from backups --to restored.etcd',
    '# Point-in-time recovery of all members of a Kubernetes cluster\n<%= config.bin %> backup restore --from backups --time 2026-01-31T12:00:00Z --all-members --for kubernetes --to restored',
    '# A lost control-plane node\n<%= config.bin %> backup restore --from backups --identity key.txt --kubeadm --with-files',
    '# For k3s, RKE2 or Talos\n<%= config.bin %> backup restore --from backups --for kubernetes --to-snapshot restored.db',
    '# Only some keys\n<%= config.bin %> backup restore /app/ --prefix --from backups --to 127.0.0.1:2379 --dry-run',
    '# A Kubernetes namespace\n<%= config.bin %> backup restore --from backups --to 127.0.0.1:2379 --namespace shop',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override writesToPath = true;
  static override flags = FLAGS;

  protected override async execute(typed: Input): Promise<void> {
    const { terminal } = this;
    const context = await contextOf(this.parsedArguments, terminal);
    const input = resolvedInput(withContext(typed, context, terminal));
    const { flags } = input;
    const named = storeArguments('backup restore', '', input.positionals);
    this.checkFlags(flags);
    checkRestoreFlags(input);
    const state = chosenState(flags);
    const isIntoCluster = dataTargetOf(input) === 'cluster';
    // A restore into files accepts any format of `-w`, and prints plain text for all but JSON.
    const format = isIntoCluster ? this.requireFormat() : this.format;
    const options = sourceOptions({ terminal, flags, format, state });
    const withBackup: WithBackup = async (keptPrefix, work) => {
      const location = await chosenLocation(named, flags.tag, terminal);
      const words = restoreWords('etcdkit backup restore', this.argv, flags);
      const request = { ...options, location, isBackup: true, keptPrefix, restoreWords: words };
      await withSource(request, async (source) => {
        if (source.backup === undefined) throw new Error('the backup was not unpacked');
        await work(source.backup, source).catch((error: unknown) => {
          throw backupFailure(error);
        });
      });
    };
    if (!isIntoCluster) {
      // A context's static pods say how to connect. They choose the member only with its files.
      const staticPods =
        staticPodsOf(flags) ?? (flags['with-files'] ? staticPodsOf(context) : undefined);
      return this.#restoreToFiles(input, staticPods, options, withBackup);
    }
    // Read the file of `--encryption-provider-config` now, so that a mistake in it shows before the
    // backup is downloaded.
    await decodeOptions(flags);
    await withBackup(undefined, (backup, source) => this.#putBack(backup, flags, source, options));
  }

  /** Writes data directories or a snapshot file, and then the included files. */
  async #restoreToFiles(
    given: Input,
    staticPods: string | undefined,
    options: SourceOptions,
    withBackup: WithBackup,
  ): Promise<void> {
    const target = dataTargetOf(given);
    const typed =
      staticPods && target !== 'nothing'
        ? { ...given, flags: { ...given.flags, for: 'kubernetes' } }
        : given;
    const node = await NodeRestore.begin({ typed, staticPods, warn: warningsTo(this.terminal) });
    const early = node.earlyInput?.flags;
    if (early !== undefined && (await this.#keepsMember(early))) return;
    const output =
      target === 'snapshot'
        ? await snapshotOutput(typed.flags['to-snapshot'], this.terminal)
        : undefined;
    const isOneMember = early !== undefined && target === 'directories' && !early['all-members'];

    await withBackup(
      isOneMember ? await this.keptPrefix(early) : undefined,
      async (backup, source) => {
        const { input, plan } = await node.plan(backup, await options.decryptionKeys?.());
        if (await this.#keepsMember(input.flags)) return;
        const flags = bumped(backup, input.flags);
        let data: RestoredData = { members: [], alarms: [] };
        if (target !== 'nothing') {
          data = await restore(
            { path: backup.path, backup, isDisposable: source.isDisposable },
            output ?? directoriesOf(input),
            this.restoreOptions(flags, '--for kubernetes'),
          );
        }
        const report = {
          ...data,
          snapshot: output && flags['to-snapshot'],
          revision: backup.revision,
          bumpRevision: flags['bump-revision'],
          isForKubernetes: flags.for !== '',
          isWholeCluster: flags['all-members'],
          node: plan && (await node.finish(plan, backup, source.name, flags)),
        };
        await this.#report(report, output?.isStdout === true);
      },
    );
  }

  async #report(report: RestoreReport, isStdoutTaken: boolean): Promise<void> {
    const text = isJson(this.format) ? reportJson(report) : reportText(report);
    if (isStdoutTaken) this.terminal.error(text);
    else await this.write(text);
    if (report.node !== undefined) requireWholeNode(report.node);
  }

  /** The summary says what was restored, so the single steps are logged only with `--debug`. */
  protected override get logLevel(): LogLevel {
    return this.parsedArguments.flags.debug === true ? 'info' : 'warn';
  }

  /**
   * For `--if-missing`: returns whether the data directory already has a member, and if so tells
   * the user that nothing is restored.
   */
  async #keepsMember(flags: BackupRestoreFlags): Promise<boolean> {
    if (!flags['if-missing']) return false;
    const directory = dataDirectoryOf(flags);
    if (!(await hasMember(nodeFs, directory))) return false;
    await this.write(
      isJson(this.format)
        ? `${JSON.stringify({ members: [] })}\n`
        : `${shellWord(directory)} already has a member, so nothing was restored.\n`,
    );
    return true;
  }

  /** Writes some keys or Kubernetes objects of the backup into a running cluster. */
  async #putBack(
    snapshot: RecoveredSnapshot,
    flags: BackupRestoreFlags,
    source: Source,
    sourceOptions: SourceOptions,
  ): Promise<void> {
    const { flags: values, given } = this.parsedArguments;
    const session = await Session.open({
      terminal: this.terminal,
      inheritedFlags: PROGRAMS[this.invocation.program].globalFlags,
      values,
      given,
      ownVariables: harmlessVariables(this.invocation.program, this.terminal.environment),
      loggerName: values.debug ? 'etcd-client' : undefined,
    });
    try {
      const { terminal } = this;
      await putBackKeys({ terminal, snapshot, flags, given, session, source, sourceOptions });
    } catch (error) {
      throw error instanceof RpcError ? await session.explained(callFailure(error)) : error;
    } finally {
      session.close();
    }
  }
}

/** Returns the data directories to create. Peer URLs in the flags win over those in the backup. */
function directoriesOf({ flags, given }: Input): RestoreDestination {
  if (flags['all-members']) {
    const initialCluster = given.has('initial-cluster') ? flags['initial-cluster'] : undefined;
    return { kind: 'all-members', parent: flags['data-dir'], initialCluster };
  }
  const member = { kind: 'member', ...memberOf(flags) } as const;
  if (given.has('initial-cluster') || given.has('initial-advertise-peer-urls'))
    return { ...member, recordedMembers: 'ignore' };
  return { ...member, recordedMembers: given.has('name') ? 'adopt' : 'compare' };
}

/**
 * Returns the flags, with a `--bump-revision` added if `--for kubernetes` is set without one. The
 * restored cluster then starts above any revision that Kubernetes may have seen, so that its
 * clients notice the restore and list their objects again.
 */
function bumped(snapshot: RecoveredSnapshot, flags: BackupRestoreFlags): BackupRestoreFlags {
  if (flags.for === '' || flags['bump-revision'] > 0n) return flags;
  const bump = revisionBumpFor(snapshot, nodeClock.wallMillis());
  return { ...flags, 'bump-revision': BigInt(bump), 'mark-compacted': true };
}
