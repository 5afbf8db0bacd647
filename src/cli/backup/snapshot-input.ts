import { nodeFs } from '../../base/platform/files/node-fs.js';
import { modifiedMillisOf } from '../../base/platform/files/places.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { ToolError } from '../../base/tool-error.js';
import type { Origin, SnapshotFile } from '../../tools/backup/making/back-up.js';
import { BackupKeyError } from '../../tools/encryption/encryption-keys.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import {
  openSource,
  type Source,
  type SourceOptions,
} from '../../tools/sources/open/open-source.js';
import { badArguments } from '../exit.js';

interface KnownTimes {
  /** The value of `--taken-at`. */
  readonly givenMillis?: number | undefined;
  /** Replaces the file's timestamp. */
  readonly modifiedMillis?: number | undefined;
}

/** The snapshot file of `backup run --from`. It is unpacked into a temporary directory. */
export class SnapshotInput implements Origin {
  readonly #location: string;
  readonly #times: KnownTimes;
  readonly #options: SourceOptions;
  #source: Source | undefined;

  constructor(location: string, times: KnownTimes, options: SourceOptions) {
    this.#location = location;
    this.#times = times;
    this.#options = options;
  }

  /** @throws CommandFailure, ToolError, ErrnoException */
  async open(): Promise<SnapshotFile> {
    const location = this.#location;
    const isOther = location.includes('://') || (await isEndpoint(nodeFs, location));
    if (isOther || (await nodeFs.stat(location))?.isDirectory) {
      const hint = '--endpoints or --context names a cluster';
      throw badArguments(
        "--from takes a snapshot file, a folder of other tools' snapshots, or - for standard input",
        { hint },
      );
    }
    const clues = {
      givenMillis: this.#times.givenMillis,
      modifiedMillis: this.#times.modifiedMillis ?? (await modifiedMillisOf(location)),
      nowMillis: nodeClock.wallMillis(),
    };
    try {
      const source = await openSource({ ...this.#options, location, isBackup: true });
      this.#source = source;
      const named = (error: unknown): unknown => source.named(error);
      return { ...clues, path: await source.path(), manifest: source.backup?.manifest, named };
    } catch (error) {
      if (!(error instanceof ToolError && error.cause instanceof BackupKeyError))
        throw this.#source?.named(error) ?? error;
      const hint =
        'pipe it from "etcdkit backup restore FILE --identity KEY --to -" into --from -, with its time in --taken-at';
      throw new ToolError('invalid-input', `${location} is encrypted`, { cause: error, hint });
    }
  }

  async close(): Promise<void> {
    await this.#source?.close();
  }
}
