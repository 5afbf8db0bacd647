import { offerNativeCrc32c } from '../../base/crc32c.js';
import type { Flags } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { loadNativeCrc32c } from '../../base/platform/process/native-crc32c.js';
import type { Question } from '../../tools/read/read.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import {
  type Source,
  type SourceRequest,
  withSource,
} from '../../tools/sources/open/open-source.js';
import type { SourceRange } from '../../tools/sources/source.js';
import type { Session } from '../connection/session.js';
import { type Progress, withProgress } from '../reading.js';
import {
  type AnswerPrinter,
  connectedRequest,
  type KeysRequest,
  type KeysRequests,
  printAnswer,
  type Reader,
  type SourcesOf,
  withOpenKeys,
} from '../sources/open-keys.js';
import { ClientCommand } from './client-command.js';

/**
 * Base of the commands that read keys and their history from a source: a running cluster, a
 * database file, a data directory or backups. It opens the sources that the user has named, closes
 * them afterwards, and reports if they lack a part of what was asked for.
 */
export abstract class SourceCommand<Declared extends Flags> extends ClientCommand<Declared> {
  /** Whether the command writes what it reads to a cluster. */
  static changesCluster: boolean | undefined;

  protected override init(): Promise<void> {
    // Reading files means computing many checksums. Register the faster native implementation of
    // CRC-32C. It is loaded only once enough bytes have been checksummed to be worth the time of
    // loading it.
    offerNativeCrc32c(loadNativeCrc32c);
    return super.init();
  }

  /** A source can also be an argument. */
  protected override get mayNeedNoCluster(): boolean {
    return true;
  }

  /** Runs `work` with a progress display, see {@link withProgress}. */
  protected reading<T>(
    label: string,
    work: (onProgress: Progress | undefined) => Promise<T>,
  ): Promise<T> {
    return withProgress(this.terminal, this.format, label, work);
  }

  /**
   * Runs a question of `tools/read`, such as a search or a listing, on some sources. Prints the
   * answer, and a notice if the answer may be incomplete.
   * @param requests the sources. An undefined item stands for the cluster of `--endpoints`. If that
   *   cluster's context names backups or a data directory, the revisions that the cluster has
   *   compacted are read from there.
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
   * Opens some sources and passes them to `work`. Afterwards prints a notice if the sources lacked
   * something that `work` has asked for, such as a range of revisions.
   * @param requests the sources, as for {@link answer}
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

  /** Collects what the functions of `cli/sources` need to know about this command. */
  protected readerOf(session: Session): Reader {
    const { terminal, format, parsedArguments } = this;
    return { session, terminal, format, flags: parsedArguments.flags, writes: this.#writes };
  }

  get #writes(): boolean {
    return Boolean((this.constructor as typeof SourceCommand).changesCluster);
  }

  /**
   * Opens one source for `work`. Unlike `withSource`, this also accepts the address of a running
   * cluster. The connection flags, such as `--cacert` and `--user`, are read only in that case.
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
