import { offerNativeCrc32c } from '../../../base/crc32c.js';
import type { Flags } from '../../../base/flags/declaration.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { loadNativeCrc32c } from '../../../base/platform/process/native-crc32c.js';
import { isEndpoint } from '../../../tools/sources/endpoint-text.js';
import {
  type Source,
  type SourceRequest,
  withSource,
} from '../../../tools/sources/open/open-source.js';
import type { KeySource, SourceRange } from '../../../tools/sources/source.js';
import { type Progress, withProgress } from '../../reading.js';
import {
  connectedRequest,
  type KeysRequests,
  type Reader,
  type SourcesOf,
  tellDamage,
  withOpenKeys,
} from '../../sources/open-keys.js';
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
   * @param requests undefined stands for the cluster of `--endpoints`, with the past of its context
   * @param scope the only keys that `work` reads
   * @param onProgress default: shows a progress line, except with `-w json`
   */
  protected withKeys<const Requests extends KeysRequests>(
    requests: Requests,
    scope: SourceRange,
    work: (sources: SourcesOf<Requests>, session: Session) => Promise<void>,
    onProgress?: Progress,
  ): Promise<void> {
    return this.withSession((session) =>
      withOpenKeys(this.readerOf(session), requests, { scope, onProgress }, (keys) =>
        work(keys, session),
      ),
    );
  }

  protected readerOf(session: Session): Reader {
    const { terminal, format, parsedArguments } = this;
    return { session, terminal, format, flags: parsedArguments.flags };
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
    return this.withSession(async (session) =>
      withSource(await connectedRequest(this.readerOf(session), request), work),
    );
  }

  /**
   * Prints where a source is damaged.
   * @throws CommandFailure without a message if there is damage
   */
  protected tellDamage(source: KeySource): Promise<void> {
    return tellDamage(source, this.terminal);
  }
}
