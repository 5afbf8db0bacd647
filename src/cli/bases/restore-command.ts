import { join } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import type { LogLevel } from '../../base/logger.js';
import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import {
  acquireDirectoryLock,
  DirectoryLockedError,
} from '../../base/platform/locks/directory-lock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { RestoreFormat } from '../../tools/offline/restore/snapshot-restore.js';
import type { RESTORE_FLAGS, RestoreFlags } from '../backup/member-flags.js';
import type { ProgramName } from '../catalog/programs.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import { isJson } from '../reading.js';
import { undoneBySignals } from '../terminal/interruption.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { consoleLine, ToolLogger } from '../terminal/tool-log.js';
import { OfflineCommand } from './offline-command.js';

/** Values of ETCD_VERIFY for which a restored directory is checked, as in etcd. */
const DIRECTORY_CHECKS = ['all', 'storage_wal'];

/** Base of the commands that create a data directory from a snapshot. */
export abstract class RestoreCommand extends OfflineCommand<typeof RESTORE_FLAGS> {
  // oclif collects inherited static properties for its manifest, but stops at the first class that
  // declares none. This class therefore has to declare a static property.
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdctl', 'etcdutl'];

  /**
   * Returns the format of the directory.
   * @throws CommandFailure if the flags contradict each other, or the format is unknown
   */
  protected checkFlags(flags: RestoreFlags): RestoreFormat {
    if (flags['bump-revision'] > 0n !== flags['mark-compacted']) {
      throw badArguments('--mark-compacted required if --revision-bump > 0');
    }
    return formatOf(flags.format);
  }

  /**
   * Creates the data directory.
   * @param path the snapshot
   * @throws CommandFailure
   */
  protected async restore(path: string, flags: RestoreFlags): Promise<void> {
    const format = this.checkFlags(flags);
    const cluster = await plannedCluster(flags);
    const dataDirectory = flags['data-dir'] || `${flags.name}.etcd`;
    const walDirectory = flags['wal-dir'] || join(dataDirectory, 'member', 'wal');
    const { restoreSnapshot, ...errors } = await import(
      '../../tools/offline/restore/snapshot-restore.js'
    );
    const progress = new ProgressLine(this.terminal, nodeClock, 'restoring snapshot');
    const showsProgress = !isJson(this.format);
    const run = (signal: AbortSignal) =>
      restoreSnapshot({
        signal,
        fs: nodeFs,
        clock: nodeClock,
        logger: this.#logger(),
        path,
        dataDirectory,
        walDirectory,
        cluster,
        format,
        skipsHashCheck: flags['skip-hash-check'],
        bumpRevision: flags['bump-revision'],
        initialMemoryMapBytes: flags['initial-memory-map-size'],
        takeDirectory: acquireDirectoryLock,
        ...(showsProgress ? { onProgress: (done, total) => progress.update(done, total) } : {}),
      });
    try {
      await undoneBySignals(run);
    } catch (error) {
      throw restoreFailure(error, errors);
    } finally {
      progress.end();
    }
    const checks = (this.terminal.environment.ETCD_VERIFY ?? '').toLowerCase();
    if (DIRECTORY_CHECKS.includes(checks)) await this.#verify(dataDirectory, flags['wal-dir']);
  }

  /** Warns about the alarms in a snapshot that has been restored, and returns them. */
  protected async tellAlarms(path: string): Promise<readonly string[]> {
    const { alarmWarnings, storedAlarms } = await import(
      '../../tools/offline/database/stored-alarms.js'
    );
    const alarms = await storedAlarms(nodeFs, path);
    this.terminal.error(alarmWarnings(alarms));
    return alarms;
  }

  /** Checks that the log and the database of the restored directory are consistent. */
  async #verify(dataDirectory: string, walDirectory: string): Promise<void> {
    const { verifyMember } = await import('../../tools/offline/members/verify-member.js');
    const logger = this.#logger();
    const fields = { 'data-dir': dataDirectory };
    logger.info('verification of persisted state', fields);
    const { problems } = await verifyMember(nodeFs, dataDirectory, walDirectory);
    if (problems.length > 0) {
      const error = problems.join('; ');
      logger.error('verification of persisted state failed', { ...fields, error });
      throw new CommandFailure(ExitCode.Error, error);
    }
    logger.info('verification of persisted state successful', fields);
  }

  /** The least level of the log lines that are shown. etcd's tools log each step of a restore. */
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

/** Returns the ids of the cluster and its members. Invalid flags fail with etcd's messages. */
async function plannedCluster(flags: RestoreFlags) {
  const { parseInitialCluster, parseUrlList } = await import('../../protocol/net/urls.js');
  const { planCluster } = await import('../../member/bootstrap/new-member.js');
  const textsOf = (urls: readonly { readonly text: string }[]) => urls.map(({ text }) => text);
  try {
    const advertised = parseUrlList(flags['initial-advertise-peer-urls']);
    const members = parseInitialCluster(flags['initial-cluster']);
    return planCluster({
      name: flags.name,
      peerUrls: new Map([...members].map(([name, urls]) => [name, textsOf(urls)])),
      advertisedPeerUrls: textsOf(advertised),
      token: flags['initial-cluster-token'],
    });
  } catch (error) {
    // These functions throw only for invalid flags.
    const message = errorMessage(error);
    throw new CommandFailure(ExitCode.Error, message, { cause: error });
  }
}

type RestoreErrors = Pick<
  typeof import('../../tools/offline/restore/snapshot-restore.js'),
  'RestoreError' | 'SnapshotChecksumError' | 'BboltError'
>;

/** Turns an error of `restoreSnapshot` into a failure with etcd's message. */
export function restoreFailure(
  error: unknown,
  { RestoreError, SnapshotChecksumError, BboltError }: RestoreErrors,
): unknown {
  if (error instanceof DirectoryLockedError) {
    const message = `another restore is writing to ${error.directory}`;
    return new CommandFailure(ExitCode.Error, message, { cause: error });
  }
  if (error instanceof RestoreError) {
    const hint = error.hint === undefined ? {} : { hint: error.hint };
    return new CommandFailure(ExitCode.Error, error.message, { cause: error, ...hint });
  }
  const isKnown = error instanceof SnapshotChecksumError || error instanceof BboltError;
  if (isKnown) return new CommandFailure(ExitCode.Error, error.message, { cause: error });
  if (!isSystemError(error)) return error;
  return fileFailure(error.syscall ?? 'restore', error.path ?? '', error);
}
