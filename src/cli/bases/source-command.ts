import { join } from 'node:path';
import { offerNativeCrc32c } from '../../base/crc32c.js';
import type { Flags } from '../../base/flags/declaration.js';
import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { temporaryDirectory } from '../../base/platform/files/temporary-directory.js';
import { loadNativeCrc32c } from '../../base/platform/process/native-crc32c.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Client } from '../../client/client.js';
import { SnapshotFile, SnapshotSaveError } from '../../tools/offline/snapshots/snapshot-save.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import type { SourceState } from '../../tools/sources/source-diff.js';
import { type NamedSource, withSourceName } from '../backup/named-source.js';
import { callFailure, type Session } from '../connection/session.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import { damageLines } from '../files/source-damage.js';
import { isJson, type Progress, withProgress } from '../reading.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { ClientCommand } from './client-command.js';

/**
 * Base of the commands that read databases from files, backups, data directories or running servers.
 */
export abstract class SourceCommand<Declared extends Flags> extends ClientCommand<Declared> {
  /** Maps the path of each unpacked snapshot to the name that the user typed. */
  readonly #unpacked = new Map<string, string>();

  protected override init(): Promise<void> {
    offerNativeCrc32c(loadNativeCrc32c);
    return super.init();
  }

  /** Runs `work` with a progress display, see {@link withProgress}. */
  protected reading<T>(
    label: string,
    work: (onProgress: Progress | undefined) => Promise<T>,
  ): Promise<T> {
    return withProgress(this.terminal, this.format, label, work);
  }

  /**
   * Runs `work` with the sources that the user named.
   * @param named undefined stands for the cluster of `--endpoints`
   * @param scope the only keys that `work` reads
   * @param onProgress default: shows a progress line, except with `-w json`
   */
  protected async withSources(
    named: readonly (NamedSource | undefined)[],
    scope: SourceRange,
    work: (sources: readonly KeySource[], session: Session) => Promise<void>,
    onProgress?: Progress,
  ): Promise<void> {
    const { openSource } = await import('../../tools/sources/open-source.js');
    const { ClusterSource } = await import('../../tools/sources/cluster-source.js');
    await this.withTemporary((temporary) =>
      this.withSession(async (session) => {
        const sources: KeySource[] = [];
        const progress = new ProgressLine(this.terminal, nodeClock, 'reading');
        const hasBar = !isJson(this.format);
        const showLine = (done: number, total: number) => progress.update(done, total);
        const callOptions = () => session.deadline();
        const open = async (source: NamedSource | undefined): Promise<KeySource> => {
          if (source === undefined) {
            const client = await session.client();
            return new ClusterSource({
              client,
              name: session.endpoints.join(),
              callOptions,
              scope,
            });
          }
          const directory = join(temporary, String(sources.length));
          await nodeFs.makeDirectory(directory, { mode: 0o700 });
          const path = await this.#localPath(source, join(directory, 'unpacked'));
          return openSource(path, {
            name: source.name,
            fs: nodeFs,
            temporary: directory,
            scope,
            checksHash: true,
            onProgress: onProgress ?? (hasBar ? showLine : undefined),
            callOptions,
            connect: (endpoint) => session.client([endpoint]),
          });
        };
        try {
          for (const source of named) sources.push(await open(source));
          await work(sources, session);
        } catch (error) {
          if (!isSystemError(error)) throw error;
          throw fileFailure(error.syscall ?? 'open', error.path ?? '', error);
        } finally {
          progress.end();
          for (const source of sources) await source.close();
        }
      }),
    );
  }

  /**
   * Returns the state of a source at revision `wanted`, which defaults to the current revision.
   * @throws CommandFailure if the revision cannot be read
   */
  protected async stateOf(source: KeySource, wanted: number | undefined): Promise<SourceState> {
    const { current, compacted } = await source.revisions();
    const revision = wanted ?? current;
    if (revision >= compacted && revision <= current) return { source, revision };
    const reason =
      revision > current
        ? `revision ${revision} does not exist yet; the current one is ${current}`
        : `revision ${revision} is compacted; the oldest one left is ${compacted}`;
    const isGone = revision < compacted && source.kind === 'cluster';
    throw new CommandFailure(ExitCode.Error, `${source.name}: ${reason}`, {
      ...(isGone ? { hint: 'a snapshot may have it: name its file' } : {}),
    });
  }

  /**
   * Prints where a source is damaged.
   * @throws CommandFailure without a message if there is damage
   */
  protected async tellDamage(source: KeySource): Promise<void> {
    const lines = await damageLines(source, (file) => this.#unpacked.get(file) ?? file);
    if (lines.length === 0) return;
    for (const line of lines) this.terminal.error(`${line}\n`);
    this.terminal.error('What is shown may be incomplete or wrong, or contain deleted keys.\n');
    throw new CommandFailure(ExitCode.Error);
  }

  /** Runs `work` with a temporary directory. */
  protected async withTemporary<T>(work: (directory: string) => Promise<T>): Promise<T> {
    const temporary = await temporaryDirectory('etcdkit-');
    try {
      return await work(temporary.path);
    } catch (error) {
      throw [...this.#unpacked].reduce((told, names) => withSourceName(told, ...names), error);
    } finally {
      await temporary.remove();
    }
  }

  /** @param directory is created if the source must be unpacked */
  async #localPath(source: NamedSource, directory: string): Promise<string> {
    const path = await source.localPath(async () => {
      await nodeFs.makeDirectory(directory, { mode: 0o700 });
      return directory;
    });
    this.#unpacked.set(path, source.name);
    return path;
  }

  /**
   * Runs `work` with the paths of databases. For a running server, a snapshot is downloaded into a
   * temporary directory. The snapshot is a consistent view and does not block the server.
   */
  protected withDatabases<T>(
    sources: readonly NamedSource[],
    work: (paths: readonly string[], temporary: string) => Promise<T>,
  ): Promise<T> {
    return this.withTemporary(async (temporary) => {
      const paths: string[] = [];
      for (const [index, source] of sources.entries()) {
        const path = await this.#localPath(source, join(temporary, `${index}.unpacked`));
        const isServer = await isEndpoint(nodeFs, path);
        paths.push(isServer ? await this.#fetch(path, join(temporary, `${index}.db`)) : path);
      }
      return work(paths, temporary);
    });
  }

  async #fetch(endpoint: string, path: string): Promise<string> {
    await this.withSession(async (session) => {
      const client = await session.client([endpoint]);
      // The snapshot stream may take arbitrarily long and has no deadline, so check first that the
      // server answers.
      await client.maintenance.status(session.deadline());
      await this.saveSnapshot(client.maintenance, path, endpoint);
    });
    return path;
  }

  /** Saves a snapshot of a server to a new file. */
  protected async saveSnapshot(
    maintenance: Pick<Client['maintenance'], 'snapshot'>,
    path: string,
    server: string,
  ): Promise<void> {
    await this.reading(`fetching a snapshot of ${server}`, async (onProgress) => {
      const file = await SnapshotFile.create(nodeFs, path);
      try {
        for await (const { blob, remainingBytes } of maintenance.snapshot()) {
          await file.write(blob);
          onProgress?.(file.size, file.size + remainingBytes);
        }
        await file.finish();
      } catch (error) {
        await file.discard();
        if (error instanceof SnapshotSaveError) {
          throw new CommandFailure(ExitCode.Error, error.message, { cause: error });
        }
        throw callFailure(error);
      }
    });
  }
}
