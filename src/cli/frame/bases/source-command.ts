import { offerNativeCrc32c } from '../../../base/crc32c.js';
import type { Flags } from '../../../base/flags/declaration.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { loadNativeCrc32c } from '../../../base/platform/process/native-crc32c.js';
import { isEndpoint } from '../../../tools/sources/endpoint-text.js';
import {
  type ConnectedCluster,
  openSource,
  type Source,
  type SourceOptions,
  type SourceRequest,
  withSource,
} from '../../../tools/sources/open/open-source.js';
import type { KeySource, SourceRange } from '../../../tools/sources/source.js';
import { damageLines } from '../../../tools/sources/source-damage.js';
import { CommandFailure, ExitCode, incompleteLog } from '../../exit.js';
import { type Progress, withProgress } from '../../reading.js';
import type { Session } from '../connection/session.js';
import { ClientCommand } from './client-command.js';

/**
 * Base of the commands that read databases from files, backups, data directories or running servers.
 */
export abstract class SourceCommand<Declared extends Flags> extends ClientCommand<Declared> {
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
   * Runs `work` with the keys of sources.
   * @param requests undefined stands for the cluster of `--endpoints`
   * @param scope the only keys that `work` reads
   * @param onProgress default: shows a progress line, except with `-w json`
   */
  protected withKeys(
    requests: readonly (SourceRequest | undefined)[],
    scope: SourceRange,
    work: (sources: readonly KeySource[], session: Session) => Promise<void>,
    onProgress?: Progress,
  ): Promise<void> {
    return this.withSession(async (session) => {
      const sources: Source[] = [];
      try {
        await this.reading('reading', async (showLine) => {
          const keys: KeySource[] = [];
          for (const request of requests) {
            const location = request?.location ?? (await clusterOf(session));
            const source = await openSource({ ...request, ...accessOf(session), location });
            sources.push(source);
            keys.push(await source.keys({ scope, onProgress: onProgress ?? showLine }));
          }
          await work(keys, session);
          const missing = keys.flatMap((source) => source.missing ?? []);
          for (const line of missing) this.terminal.error(`${line}\n`);
          if (missing.length > 0) throw incompleteLog();
        });
      } catch (error) {
        throw sources.reduce((told, source) => source.named(told), error);
      } finally {
        for (const source of sources) await source.close();
      }
    });
  }

  /**
   * Like `withSource`, but the location may be an endpoint. Only then are the flags of the
   * connection used.
   */
  protected async withAnySource<T>(
    request: SourceRequest,
    work: (source: Source) => Promise<T>,
  ): Promise<T> {
    const { location } = request;
    const isServer = typeof location === 'string' && (await isEndpoint(nodeFs, location));
    if (!isServer) return withSource(request, work);
    return this.withSession((session) => withSource({ ...request, ...accessOf(session) }, work));
  }

  /**
   * Prints where a source is damaged.
   * @throws CommandFailure without a message if there is damage
   */
  protected async tellDamage(source: KeySource): Promise<void> {
    const lines = await damageLines(source);
    if (lines.length === 0) return;
    for (const line of lines) this.terminal.error(`${line}\n`);
    this.terminal.error('What is shown may be incomplete or wrong, or contain deleted keys.\n');
    throw new CommandFailure(ExitCode.Error);
  }
}

function accessOf(session: Session): SourceOptions {
  return {
    connect: (endpoint) => session.client([endpoint]),
    callOptions: () => session.deadline(),
  };
}

async function clusterOf(session: Session): Promise<ConnectedCluster> {
  return { name: session.endpoints.join(), client: await session.client() };
}
