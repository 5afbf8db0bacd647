import type { LogLevel } from '../../../base/logger.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { shellWord } from '../../../base/shell-word.js';
import { endsWithBump, hasKubernetesData } from '../../../tools/backup/kubernetes-data.js';
import {
  type DirectoryOptions,
  type RestoredMember,
  restoreMember,
} from '../../../tools/backup/restore/data-directories.js';
import { fitQuota } from '../../../tools/backup/restore/fit-quota.js';
import type { RecoveredSnapshot } from '../../../tools/backup/restore/recovered-snapshot.js';
import { alarmWarnings, storedAlarms } from '../../../tools/files/database/stored-alarms.js';
import { unpackingPrefix } from '../../../tools/files/snapshot-restore/restore-target.js';
import type { RestoreFormat } from '../../../tools/files/snapshot-restore/snapshot-restore.js';
import { laterChanges } from '../../../tools/replay/examination/later-changes.js';
import { badArguments } from '../../exit.js';
import type { RESTORE_FLAGS, RestoreFlags } from '../../files/member-flags.js';
import { progressDisplay } from '../../reading.js';
import type { ProgramName } from '../catalog/programs.js';
import { undoneBySignals } from '../terminal/interruption.js';
import { consoleLine, ToolLogger } from '../terminal/tool-log.js';
import { OfflineCommand } from './offline-command.js';

/**
 * The variable ETCD_VERIFY turns on etcd's extra consistency checks. With one of these values, the
 * restored directory is checked, as in etcd.
 */
const DIRECTORY_CHECKS = ['all', 'storage_wal'];

/** Returns the directory to create: that of `--data-dir`, or `NAME.etcd` as in etcd. */
export function dataDirectoryOf(flags: RestoreFlags): string {
  return flags['data-dir'] || `${flags.name}.etcd`;
}

/**
 * Base of `snapshot restore` and `backup restore`. Both create a member's data directory from a
 * snapshot, take the same flags for it, and give the same warnings about the restored data.
 */
export abstract class RestoreCommand extends OfflineCommand<typeof RESTORE_FLAGS> {
  // The build stores each command's static properties in oclif.manifest.json. To find the inherited
  // ones, oclif walks up the base classes, but stops at the first class that declares none. This
  // class therefore has to declare at least one.
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdctl', 'etcdutl'];

  /**
   * Checks the flags, and returns whether the new data directory gets etcd's or etcdkit's format.
   * @throws CommandFailure if the flags contradict each other, or the format is unknown
   */
  protected checkFlags(flags: RestoreFlags): RestoreFormat {
    if (flags['bump-revision'] > 0n !== flags['mark-compacted']) {
      throw badArguments('--mark-compacted required if --revision-bump > 0');
    }
    return formatOf(flags.format);
  }

  /**
   * Returns the start of the path of a temporary directory into which a compressed or encrypted
   * snapshot should be unpacked. It is on the file system of the new data directory, so that
   * {@link restore} can move the snapshot there instead of copying it. Returns undefined if the
   * snapshot cannot be moved, because it has to be converted to etcdkit's format.
   */
  protected async keptPrefix(flags: RestoreFlags): Promise<string | undefined> {
    if (flags.format !== 'etcd') return undefined;
    return unpackingPrefix(nodeFs, dataDirectoryOf(flags));
  }

  /**
   * Creates the data directory of the member that the flags name.
   * @param path the snapshot
   * @param isDisposable whether the snapshot is a temporary file, which may be moved into the new
   *   directory instead of being copied
   */
  protected async restore(
    path: string,
    flags: RestoreFlags,
    isDisposable: boolean,
  ): Promise<RestoredMember> {
    const member = { name: flags.name, directory: dataDirectoryOf(flags) };
    const target = {
      ...member,
      walDirectory: flags['wal-dir'] || undefined,
      peerUrls: flags['initial-advertise-peer-urls'],
      initialCluster: flags['initial-cluster'],
    };
    await undoneBySignals((signal) =>
      restoreMember(target, { ...this.directoryOptions(path, flags, signal), isDisposable }),
    );
    this.tellDisabledAuth(flags);
    return member;
  }

  protected tellDisabledAuth(flags: RestoreFlags): void {
    if (!flags['disable-auth']) return;
    this.terminal.error(
      'Warning: authentication is off in the restored data, so every client that can connect may read and write all keys. Once it is served, run "etcdkit user passwd root" and "etcdkit auth enable".\n',
    );
  }

  /** Translates the flags into the options of the restore. */
  protected directoryOptions(
    path: string,
    flags: RestoreFlags,
    signal: AbortSignal,
  ): DirectoryOptions {
    return {
      path,
      signal,
      logger: this.#logger(),
      token: flags['initial-cluster-token'],
      format: this.checkFlags(flags),
      skipsHashCheck: flags['skip-hash-check'],
      bumpRevision: flags['bump-revision'],
      disablesAuth: flags['disable-auth'],
      initialMemoryMapBytes: flags['initial-memory-map-size'],
      verifies: DIRECTORY_CHECKS.includes(
        this.terminal.environment.ETCD_VERIFY?.toLowerCase() ?? '',
      ),
      onProgress: progressDisplay(this.terminal, this.format),
    };
  }

  /**
   * Prepares a snapshot that was built from a backup and the changes stored after it. Those changes
   * can make the database too large for the cluster's quota, in which case earlier revisions are
   * dropped. The stored changes cover only keys, not users and roles, so a warning is printed if
   * the users and roles may have been different at the restored revision.
   */
  protected async prepareBackup(backup: RecoveredSnapshot): Promise<void> {
    const notice = await fitQuota(nodeFs, backup);
    if (notice !== undefined) this.terminal.error(`${notice}\n`);
    if (!backup.hasOtherUsers) return;
    this.terminal.error(
      `Warning: users, roles and passwords are restored as of ${backup.manifest?.startedAt}. They may have been different at revision ${backup.revision}, so check them.\n`,
    );
  }

  /**
   * Warns if restored data is that of Kubernetes, and its revision was not bumped.
   * @param path the restored snapshot or data directory
   * @param flags what the user should add
   */
  protected async tellMissingBump(path: string, flags: string): Promise<void> {
    if ((await endsWithBump(nodeFs, path)) || !(await hasKubernetesData(nodeFs, path))) return;
    this.terminal.error(
      `Warning: this is the data of Kubernetes, and its revision was not bumped, so controllers and kubelets may keep stale caches. For a live cluster, restore with ${flags}.\n`,
    );
  }

  /** Warns about the alarms in a restored snapshot or data directory, and returns them. */
  protected async tellAlarms(path: string): Promise<readonly string[]> {
    const alarms = await storedAlarms(nodeFs, path);
    this.terminal.error(alarmWarnings(alarms));
    return alarms;
  }

  /**
   * Warns if the user has restored a database from a member's data directory, and the write-ahead
   * log there has changes that the database does not contain yet.
   */
  protected async tellLaterChanges(path: string): Promise<void> {
    const later = await laterChanges(nodeFs, path);
    if (later === undefined) return;
    const { dataDirectory, appliedIndex, lastIndex } = later;
    this.terminal.error(
      `Warning: the restored database lacks later changes: it ends at entry ${appliedIndex}, and its member has entries up to ${lastIndex}. To get those too, run "etcdkit salvage ${shellWord(dataDirectory)} --to NEW_DATA_DIR" instead.\n`,
    );
  }

  /** The lowest level of the log lines that are shown. etcd's tools log each step of a restore. */
  protected get logLevel(): LogLevel {
    return 'info';
  }

  /** etcdctl writes its log as JSON lines, and etcdutl writes it in columns. */
  #logger(): ToolLogger {
    const caller = 'snapshot/restore.ts';
    const encoder = this.invocation.program === 'etcdctl' ? [] : [consoleLine];
    return new ToolLogger(this.terminal, this.logLevel, undefined, caller, ...encoder);
  }
}

function formatOf(text: string): RestoreFormat {
  if (text === 'etcdkit' || text === 'etcd') return text;
  throw badArguments(`unknown --format "${text}": it is etcdkit or etcd`);
}
