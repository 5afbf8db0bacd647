/**
 * Every command that reads keys goes through these steps: open the sources, with the connection and
 * the backups of the user's context; run the command's work; print what the answer may lack; choose
 * the exit code; and close the sources.
 */

import { shellWord } from '../../base/shell-word.js';
import { orderedShortfalls, requireNoShortfall, type Shortfall } from '../../base/shortfall.js';
import { diagnosesOf } from '../../client/errors.js';
import type { DecryptionKeys } from '../../tools/encryption/encryption-keys.js';
import { type Question, type ReadResult, read } from '../../tools/read/read.js';
import { obstaclesOf } from '../../tools/sources/abilities.js';
import { Completeness } from '../../tools/sources/completeness.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import {
  type ClusterPast,
  openSource,
  type Source,
  type SourceRequest,
} from '../../tools/sources/open/open-source.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import type { Session } from '../connection/session.js';
import { addKeysOfSource, decodeOptions } from '../decoding/decode-flags.js';
import type { OutputFormat } from '../output/output-format.js';
import { type Progress, progressDisplay, withProgress } from '../reading.js';
import { failAfterShortfalls } from '../terminal/failure-report.js';
import type { Terminal } from '../terminal/terminal.js';
import { decryptionKeysOf } from './key-flags.js';

/**
 * The decryption keys that were already read, by the object that named their files: a command's
 * flags, or a context. They are remembered because such a file may be a pipe, which can be read
 * only once.
 */
const readKeysOf = new WeakMap<object, Promise<DecryptionKeys>>();

/** Says which source to open. A request without a location means the cluster of `--endpoints`. */
export type KeysRequest = Partial<SourceRequest>;

export type KeysRequests = readonly (KeysRequest | undefined)[];
/** One source for each request. */
export type SourcesOf<Requests> = { readonly [At in keyof Requests]: KeySource };

/** How a command shows the answer to its question. */
export interface AnswerPrinter<Part, Summary> {
  part(part: Part): Promise<void>;
  /** Is called after the last part, and before the shortfalls are printed. */
  end?(result: ReadResult<Summary>): Promise<void>;
}

/** What these functions need from the running command: its session, terminal, format and flags. */
export interface Reader {
  readonly session: Session;
  readonly terminal: Terminal;
  readonly format: OutputFormat;
  readonly flags: Readonly<Record<string, unknown>>;
  /** Whether the command writes what it reads to a cluster. */
  readonly writes?: boolean;
}

interface ReadSettings {
  /** The only keys that are read. */
  readonly scope: SourceRange;
  /** Default: shows a progress line, except with `-w json`. */
  readonly onProgress?: Progress | undefined;
}

/**
 * Answers a question from some sources, and prints the answer and what it may lack.
 * @throws CommandFailure, also after printing if the answer is incomplete
 */
export function printAnswer<Part, Summary>(
  reader: Reader,
  requests: readonly [KeysRequest | undefined, ...KeysRequests],
  question: Question<Part, Summary>,
  printer: AnswerPrinter<Part, Summary>,
): Promise<Summary> {
  return withSources(reader, requests, { scope: question.scope }, async (sources) => {
    const reading = read(sources, question);
    for await (const part of reading) await printer.part(part);
    const result = await reading.result();
    await printer.end?.(result);
    return result;
  });
}

/** Like {@link printAnswer}, for a command that does more with its sources than ask a question. */
export function withOpenKeys<const Requests extends KeysRequests>(
  reader: Reader,
  requests: Requests,
  settings: ReadSettings,
  work: (sources: SourcesOf<Requests>) => Promise<void>,
): Promise<void> {
  return withSources(reader, requests, settings, async (sources) => {
    await work(sources);
    const completeness = await Completeness.of(...sources);
    if (!reader.writes) return { summary: undefined, completeness };
    // A command that writes has judged its source before its first write, and a flag may have
    // accepted what that lacks.
    completeness.refuse('damaged-file');
    return { summary: undefined, completeness: new Completeness([]) };
  });
}

/**
 * Opens the sources, runs `work`, and reports the shortfalls of its result. All commands that read
 * keys go through this function, so none can forget to say that its answer is incomplete.
 */
async function withSources<const Requests extends KeysRequests, Summary>(
  reader: Reader,
  requests: Requests,
  { scope, onProgress }: ReadSettings,
  work: (sources: SourcesOf<Requests>) => Promise<ReadResult<Summary>>,
): Promise<Summary> {
  const { terminal, format } = reader;
  const sources: Source[] = [];
  try {
    return await withProgress(terminal, format, 'reading', async (showLine) => {
      const keys: KeySource[] = [];
      for (const request of requests) {
        const source = await openSource(await connectedRequest(reader, request));
        sources.push(source);
        keys.push(await source.keys({ scope, onProgress: onProgress ?? showLine }));
      }
      const { summary, completeness } = await work(keys as SourcesOf<Requests>).catch(
        (error: unknown) => failAfterShortfalls(error, explanationsOf(keys), terminal),
      );
      requireNoShortfall(completeness.shortfalls);
      return summary;
    });
  } catch (error) {
    const [store] = [reader.session.context?.backups ?? []].flat();
    if (store !== undefined && diagnosesOf(error).length > 0)
      terminal.error(
        `to read the backups without the cluster, add --from ${shellWord(String(store))}\n`,
      );
    // A packed snapshot is read from a temporary copy. In the message, replace the path of that
    // copy with the name that the user gave.
    throw sources.reduce((told, source) => source.named(told), error);
  } finally {
    for (const source of sources) await source.close();
  }
}

/** Returns what may explain an error: a revision or a time may be in backups that are left out. */
function explanationsOf(sources: readonly KeySource[]): Shortfall[] {
  return orderedShortfalls(sources.flatMap((each) => [...each.shortfalls(), ...obstaclesOf(each)]));
}

/**
 * Adds to a request what `openSource` needs from the command: the way to connect to a cluster, the
 * decryption keys, and the backups and the data directory that the context names for that cluster.
 * Decryption keys named by flags are preferred to those of the context.
 */
export async function connectedRequest(
  reader: Reader,
  request: KeysRequest = {},
): Promise<SourceRequest> {
  const { session, terminal, format, flags } = reader;
  const { location } = request;
  const isContext = typeof location === 'string' && contextNameIn(location) !== undefined;
  const sourceSession = isContext ? await session.at(location) : session;
  const { context = {} } = sourceSession;
  // A write needs the at-rest keys of its target alone, to check that the API server there can
  // decrypt the values.
  if (isContext && !reader.writes)
    await addKeysOfSource(flags, () => sourceSession.decryptionKeys());
  const setting = (name: string): string => String(context[name] ?? '');
  const paths = (value: unknown): string[] => [value ?? []].flat().map(String);
  const named = paths(flags.identity).length > 0 || flags['passphrase-file'] ? flags : context;
  const keyFiles = {
    identity: paths(named.identity),
    'passphrase-file': String(named['passphrase-file'] ?? ''),
  };
  const readKeys = () => {
    const keys = readKeysOf.get(named) ?? decryptionKeysOf(keyFiles, terminal);
    readKeysOf.set(named, keys);
    return keys;
  };
  const past: ClusterPast = {
    backups: Array.isArray(context.backups) ? context.backups : [],
    dataDirectory: setting('data-dir') || undefined,
    walDirectory: setting('wal-dir') || undefined,
  };
  return {
    onNotice: (line) => terminal.error(`${line}\n`),
    onProgress: progressDisplay(terminal, format),
    ...request,
    decryptionKeys: (named === flags && request.decryptionKeys) || readKeys,
    location: location ?? { name: session.endpoints.join(), client: await session.client() },
    past: location === undefined || isContext ? past : undefined,
    decoding: await decodeOptions(flags),
    connect: async (endpoint) => (await session.atEndpoints(endpoint.split(','))).client(),
    callOptions: () => session.deadline(),
  };
}
