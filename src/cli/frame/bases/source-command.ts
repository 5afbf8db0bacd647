import { offerNativeCrc32c } from '../../../base/crc32c.js';
import type { Flags } from '../../../base/flags/declaration.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { loadNativeCrc32c } from '../../../base/platform/process/native-crc32c.js';
import type { Question } from '../../../tools/read/read.js';
import { isEndpoint } from '../../../tools/sources/endpoint-text.js';
import {
  type Source,
  type SourceRequest,
  withSource,
} from '../../../tools/sources/open/open-source.js';
import type { SourceRange } from '../../../tools/sources/source.js';
import { type Progress, withProgress } from '../../reading.js';
import {
  type AnswerPrinter,
  connectedRequest,
  type KeysRequest,
  type KeysRequests,
  printAnswer,
  type Reader,
  type SourcesOf,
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
   * Answers a question from some sources, and prints the answer and what it may lack.
   * @param requests undefined stands for the cluster of `--endpoints`, with the past of its context
   */
  protected answer<Part, Summary>(
    requests: readonly [KeysRequest | undefined, ...KeysRequests],
    question: Question<Part, Summary>,
    printer: AnswerPrinter<Part, Summary>,
  ): Promise<Summary> {
    return this.withSession((session) =>
      printAnswer(this.readerOf(session), requests, question, printer),
    );
  }

  /**
   * Runs `work` with the keys of sources, and then says what it may have missed.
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
    const { changesCluster } = this.constructor as typeof SourceCommand;
    const purpose = changesCluster ? 'write' : 'state';
    return this.withSession((session) =>
      withOpenKeys(this.readerOf(session), requests, { scope, purpose, onProgress }, (keys) =>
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
}
