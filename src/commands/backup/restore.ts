import { etcdkitLine } from '../../base/command-variables.js';
import type { LogLevel } from '../../base/logger.js';
import { isLatest, type RestoreWords } from '../../base/recovery-target.js';
import { shellWord } from '../../base/shell-word.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { keyRange } from '../../cli/args/key-range.js';
import { contextOf, withContext } from '../../cli/backup/backup-context.js';
import { backupFailure } from '../../cli/backup/backup-failure.js';
import { differenceView } from '../../cli/backup/difference-view.js';
import {
  checkRestoreFlags,
  dataTargetOf,
  BACKUP_RESTORE_FLAGS as FLAGS,
  type Input,
  type ResolvedInput,
  resolvedInput,
  selectionToPutBack,
  withKeyOfContext,
} from '../../cli/backup/restore-flags.js';
import { reportJson, reportText } from '../../cli/backup/restore-report.js';
import { restoreRequest } from '../../cli/backup/restore-request.js';
import { requireDirectoryName } from '../../cli/backup/restore-target-name.js';
import { restoreWords } from '../../cli/backup/restore-words.js';
import { snapshotOutput } from '../../cli/backup/snapshot-output.js';
import {
  chosenLocation,
  type StoreArguments,
  storeArguments,
} from '../../cli/backup/store-arguments.js';
import { RestoreCommand } from '../../cli/bases/restore-command.js';
import { PROGRAMS, type ProgramName, type Section } from '../../cli/catalog/programs.js';
import type { Context } from '../../cli/connection/contexts-file.js';
import { callFailure, Session } from '../../cli/connection/session.js';
import { decodeOptions } from '../../cli/decoding/decode-flags.js';
import { isJson } from '../../cli/reading.js';
import { requireLatestDatabase, warnOfLag } from '../../cli/sources/database-only.js';
import { sourceOptions } from '../../cli/sources/named-source.js';
import { chosenState } from '../../cli/sources/source-flags.js';
import { doubtFailure } from '../../cli/write/other-reading.js';
import { runUndelete } from '../../cli/write/run-undelete.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { restoreBackup, type WithBackup } from '../../tools/backup/restore/restore-backup.js';
import {
  type Source,
  type SourceOptions,
  withSource,
} from '../../tools/sources/open/open-source.js';
import { DoubtfulChangesError } from '../../tools/write/recovery/earlier-runs.js';

/**
 * `backup restore`, which only etcdkit has: creates data directories from a backup, or puts some of
 * its keys back into a running cluster.
 */
export default class BackupRestore extends RestoreCommand {
  static override summary = 'Restores a backup to data directories or a running cluster';
  static override description =
    'Restores the latest state in a directory or bucket to a new data directory: the last full backup plus the incremental backups after it. For point-in-time recovery, use --time, --rev and --timeline. To restore one specific backup, give --tag, a name from "backup list" or a file. The member keeps the peer URLs that it has in the backup. If that has several members, say with --name which one this is, or give --all-members or --initial-cluster. The data is verified against the manifests first, and each directory is created atomically. The revision of Kubernetes data is raised above all that the store knows.\n\nWith --kubeadm or --static-pod, takes the name, URLs and directory from the manifest or the systemd unit of etcd, on this node or else in the backup, and implies --for kubernetes. It refuses if the other members still have a quorum. --with-files also puts the included files back. Exits with 7 if an essential program lacks a file, or the node lacks an at-rest key.\n\nIf --to is a running cluster, restores a key or a prefix into it instead, or the Kubernetes objects selected by --namespace, --kind and --name, by the rules of "undelete".';
  static override knownAs = [
    'restore [latest] [-r|--repo=DIR] [-t|--target|--to=NEW_DIR=restored.etcd] => --from DIR --to NEW_DIR',
    'restore BACKUPS [-t|--target|--to=NEW_DIR=restored.etcd] => --from BACKUPS --to NEW_DIR',
  ];
  static override formats = ['simple', 'json'] as const;
  static override hasNumericIds = true;
  static override usage =
    'backup restore [options] [key] --from <backups> --to <data dir or cluster>';
  static override examples = [
    '<%= config.bin %> backup restore --from backups --to restored.etcd',
    '# Point-in-time recovery of all members of a Kubernetes cluster\n<%= config.bin %> backup restore --from backups --time 2026-01-31T12:00:00Z --all-members --to restored',
    '# A lost control-plane node\n<%= config.bin %> backup restore --from backups --identity key.txt --kubeadm --with-files',
    '# For k3s, RKE2 or Talos\n<%= config.bin %> backup restore --from backups --to-snapshot restored.db',
    '# Only some keys\n<%= config.bin %> backup restore /app/ --prefix --from backups --to 127.0.0.1:2379 --dry-run',
    '# One key that was overwritten\n<%= config.bin %> backup restore /app/color --from backups --to 127.0.0.1:2379 --overwrite',
    '# A Kubernetes namespace\n<%= config.bin %> backup restore --from backups --to 127.0.0.1:2379 --namespace shop',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override writesToPath = 'or-cluster' as const;
  static override flags = FLAGS;

  protected override async execute(typed: Input): Promise<void> {
    const { terminal } = this;
    const context = await contextOf(this.parsedArguments, terminal);
    const input = resolvedInput(withContext(withKeyOfContext(typed, context), context, terminal));
    const { flags } = input;
    const named = storeArguments('backup restore', '', input.positionals);
    this.checkFlags(flags);
    checkRestoreFlags(input);
    await requireDirectoryName(this.parsedArguments, terminal);
    const words = restoreWords(['etcdkit', 'backup', 'restore'], this.argv, flags);
    if (dataTargetOf(input) === 'cluster') return this.#intoCluster(input, named, words);
    // A restore into files accepts any format of `-w`, and prints plain text for all but JSON.
    const options = sourceOptions({
      terminal,
      flags,
      format: this.format,
      state: chosenState(flags),
    });
    const withBackup: WithBackup<Source> = async (keptPrefix, work) => {
      const location = await chosenLocation(named, flags.tag);
      const request = { ...options, location, isBackup: true, keptPrefix, restoreWords: words };
      return withSource(request, async (source) => {
        if (source.backup === undefined) throw new Error('the backup was not unpacked');
        // The restore reads a copy, and cannot see that the file lies in a data directory.
        if (!source.backup.isChosen) {
          await requireLatestDatabase(location, words);
          await warnOfLag(source, location, terminal);
        }
        return work(source.backup, source).catch((error: unknown) => {
          throw backupFailure(error);
        });
      });
    };
    await this.#restoreToFiles(input, words, context, options, withBackup);
  }

  /** Writes data directories or a snapshot file, and then the included files. */
  async #restoreToFiles(
    input: Input,
    words: RestoreWords,
    context: Context,
    { decryptionKeys }: SourceOptions,
    withBackup: WithBackup,
  ): Promise<void> {
    const { terminal } = this;
    const { flags } = input;
    const snapshot = flags['to-snapshot'] || undefined;
    const output = snapshot ? await snapshotOutput(snapshot, terminal) : undefined;
    const request = { ...restoreRequest(input, words, context, output, terminal), decryptionKeys };
    const options = { ...this.restoreOptions(flags), allowsOtherUsers: flags['allow-incomplete'] };
    const result = await restoreBackup(withBackup, request, options);

    if (result.kind === 'kept') {
      const text = `${shellWord(result.directory)} already has a member, so nothing was restored.`;
      return this.write(`${isJson(this.format) ? JSON.stringify({ members: [] }) : text}\n`);
    }
    const isForKubernetes = request.isForKubernetes || result.bumpRevision !== options.bumpRevision;
    const report = {
      ...result,
      snapshot,
      isForKubernetes,
      isWholeCluster: flags['all-members'],
      hasGivenAddresses: input.given.has('initial-cluster'),
      format: options.format,
    };
    const text = isJson(this.format) ? reportJson(report) : reportText(report);
    if (output?.isStdout) terminal.error(text);
    else await this.write(text);
    requireNoShortfall(result.shortfalls);
  }

  /** The summary says what was restored, so the single steps are logged only with `--debug`. */
  protected override get logLevel(): LogLevel {
    return this.parsedArguments.flags.debug === true ? 'info' : 'warn';
  }

  /** Writes some keys or Kubernetes objects of a backup into a running cluster, as `undelete` does. */
  async #intoCluster(
    input: ResolvedInput,
    named: StoreArguments,
    words: RestoreWords,
  ): Promise<void> {
    const { terminal } = this;
    const { flags, key } = input;
    const format = this.requireFormat();
    // Read the file of `--encryption-provider-config` now, so that a mistake in it shows before the
    // backup is downloaded.
    await decodeOptions(flags);
    const selection = selectionToPutBack(flags, input.given);
    const range = keyRange(key ?? flags.prefix, undefined, { prefix: !key, 'from-key': false });
    const location = await chosenLocation(named, flags.tag);
    if (!flags['allow-incomplete']) await requireLatestDatabase(location, words);
    await warnOfLag({ name: location, withName: (text) => text }, location, terminal);
    const state = chosenState(flags);
    const request = {
      ...sourceOptions({ terminal, flags, format, state }),
      location,
      isBackup: true,
      restoreWords: words,
      // The deletion of objects is looked for in the history of the backups.
      readsChanges: selection !== undefined && isLatest(state),
    };
    const undeletion = {
      // The commands that are printed as advice read the same backups.
      input: { ...input, flags: { ...flags, from: [location] } },
      ...{ request, location, range, selection },
      wanted: { state },
      period: { since: undefined, until: undefined },
      isRestore: true,
      stateView: differenceView,
    };
    const { flags: values, given } = this.parsedArguments;
    const session = await Session.open({
      terminal: this.terminal,
      inheritedFlags: PROGRAMS[this.invocation.program].globalFlags,
      values,
      given,
      flagsWin: true,
      ownVariables: [],
      loggerName: values.debug ? 'etcd-client' : undefined,
    });
    try {
      await runUndelete(undeletion, { session, terminal, format, flags, writes: true });
    } catch (error) {
      if (error instanceof DoubtfulChangesError) {
        throw doubtFailure(error, ({ first }, more) =>
          etcdkitLine([...words.command.slice(1), `--rev=${first - 1}`, ...more]),
        );
      }
      throw error instanceof RpcError
        ? await session.explained(callFailure(error))
        : backupFailure(error);
    } finally {
      session.close();
    }
  }
}
