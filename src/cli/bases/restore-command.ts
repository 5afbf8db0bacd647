import type { LogLevel } from '../../base/logger.js';
import type { RestoreWords } from '../../base/recovery-target.js';
import type { OneMember, RestoreOptions } from '../../tools/backup/restore/restore.js';
import type { RestoreFormat } from '../../tools/files/snapshot-restore/snapshot-restore.js';
import type { ProgramName } from '../catalog/programs.js';
import { badArguments } from '../exit.js';
import type { RESTORE_FLAGS, RestoreFlags } from '../files/member-flags.js';
import { progressDisplay } from '../reading.js';
import { noticesOn } from '../sources/named-source.js';
import { undoneBySignals } from '../terminal/interruption.js';
import { consoleLine, ToolLogger } from '../terminal/tool-log.js';
import { OfflineCommand } from './offline-command.js';

/**
 * The variable ETCD_VERIFY turns on etcd's extra consistency checks. With one of these values, the
 * restored directory is checked, as in etcd.
 */
const DIRECTORY_CHECKS = ['all', 'storage_wal'];

/**
 * Returns the member that the flags describe. Its default directory is that of etcd.
 * @param words the running restore; undefined under the names of etcd's tools, which take nothing
 *   from the members in the snapshot
 */
export function memberOf(
  { flags, given }: { readonly flags: RestoreFlags; readonly given: ReadonlySet<string> },
  words: RestoreWords | undefined,
): OneMember {
  const hasAddresses = given.has('initial-cluster') || given.has('initial-advertise-peer-urls');
  return {
    kind: 'member',
    fromSnapshot: words && !hasAddresses ? { isNamed: given.has('name'), words } : undefined,
    name: flags.name,
    directory: flags['data-dir'] || `${flags.name}.etcd`,
    walDirectory: flags['wal-dir'] || undefined,
    peerUrls: flags['initial-advertise-peer-urls'],
    initialCluster: flags['initial-cluster'],
  };
}

/** Base of `snapshot restore` and `backup restore`, which take the same flags for a new member. */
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
    if (flags.format === 'etcdkit' || flags.format === 'etcd') return flags.format;
    throw badArguments(`unknown --format "${flags.format}": use etcdkit or etcd`);
  }

  /** Translates the flags into the options of the restore. */
  protected restoreOptions(flags: RestoreFlags): RestoreOptions {
    const isOwn = this.invocation.program === 'etcdkit';
    const ownBumps = this.parsedArguments.given.has('bump-revision') ? 'never' : 'for-kubernetes';
    return {
      bumps: isOwn ? ownBumps : 'as-etcd',
      keepsEtcdMessages: !isOwn,
      abortable: undoneBySignals,
      onNotice: noticesOn(this.terminal),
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
