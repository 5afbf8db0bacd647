import type { Flags, NoFlags } from '../../base/flags/declaration.js';
import { type Progress, withProgress } from '../reading.js';
import { OfflineCommand } from './offline-command.js';

/**
 * Base of the offline commands that can show progress while they read databases, snapshots, backups
 * or logs.
 */
export abstract class DatabaseCommand<
  Declared extends Flags = NoFlags,
> extends OfflineCommand<Declared> {
  /** Runs `work` with a progress display, see {@link withProgress}. */
  protected reading<T>(
    label: string,
    work: (onProgress: Progress | undefined) => Promise<T>,
  ): Promise<T> {
    return withProgress(this.terminal, this.format, label, work);
  }
}
