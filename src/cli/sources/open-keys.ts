import { shellWord } from '../../base/shell-word.js';
import { diagnosesOf } from '../../client/errors.js';
import type { DecryptionKeys } from '../../tools/backup/encryption-keys.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import {
  type ClusterPast,
  openSource,
  type Source,
  type SourceRequest,
} from '../../tools/sources/open/open-source.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import { damageLines } from '../../tools/sources/source-damage.js';
import { decodeOptions } from '../decoding/decode-flags.js';
import { CommandFailure, ExitCode, incompleteLog } from '../exit.js';
import type { Session } from '../frame/connection/session.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import type { OutputFormat } from '../output/output-format.js';
import { type Progress, progressDisplay, withProgress } from '../reading.js';
import { decryptionKeysOf } from './key-flags.js';

/** The keys that some flags or a context name. A file of keys may be a pipe, which is read once. */
const readKeysOf = new WeakMap<object, Promise<DecryptionKeys>>();

/** Without a location it stands for the cluster of `--endpoints`. */
export type KeysRequest = Partial<SourceRequest>;

export type KeysRequests = readonly (KeysRequest | undefined)[];
/** One source for each request. */
export type SourcesOf<Requests> = { readonly [At in keyof Requests]: KeySource };

/** The command that reads. */
export interface Reader {
  readonly session: Session;
  readonly terminal: Terminal;
  readonly format: OutputFormat;
  readonly flags: Readonly<Record<string, unknown>>;
}

/**
 * Runs `work` with the keys of sources.
 * @param scope the only keys that `work` reads
 * @param onProgress default: shows a progress line, except with `-w json`
 */
export async function withOpenKeys<const Requests extends KeysRequests>(
  reader: Reader,
  requests: Requests,
  { scope, onProgress }: { scope: SourceRange; onProgress?: Progress | undefined },
  work: (sources: SourcesOf<Requests>) => Promise<void>,
): Promise<void> {
  const { terminal, format } = reader;
  const sources: Source[] = [];
  try {
    await withProgress(terminal, format, 'reading', async (showLine) => {
      const keys: KeySource[] = [];
      for (const request of requests) {
        const source = await openSource(await connectedRequest(reader, request));
        sources.push(source);
        keys.push(await source.keys({ scope, onProgress: onProgress ?? showLine }));
      }
      await work(keys as SourcesOf<Requests>);
      for (const { caveat } of keys) if (caveat) terminal.error(`Warning: ${caveat}\n`);
      const missing = keys.flatMap((source) => source.missing ?? []);
      for (const line of missing) terminal.error(`${line}\n`);
      if (missing.length > 0) throw incompleteLog();
    });
  } catch (error) {
    const [store] = [reader.session.context?.backups ?? []].flat();
    if (store !== undefined && diagnosesOf(error).length > 0)
      terminal.error(
        `to read the backups without the cluster, add --from ${shellWord(String(store))}\n`,
      );
    throw sources.reduce((told, source) => source.named(told), error);
  } finally {
    for (const source of sources) await source.close();
  }
}

/** Completes a request with the connections of a session, and with what its contexts name. */
export async function connectedRequest(
  reader: Reader,
  request: KeysRequest = {},
): Promise<SourceRequest> {
  const { session, terminal, format, flags } = reader;
  const { location } = request;
  const isContext = typeof location === 'string' && contextNameIn(location) !== undefined;
  const { context = {} } = isContext ? await session.at(location) : session;
  const setting = (name: string): string => String(context[name] ?? '');
  const named = flags.identity || flags['passphrase-file'] ? flags : context;
  const keyFiles = {
    identity: String(named.identity ?? ''),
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
    connect: (endpoint) => session.client([endpoint]),
    callOptions: () => session.deadline(),
  };
}

/**
 * Prints where a source is damaged.
 * @throws CommandFailure without a message if there is damage
 */
export async function tellDamage(source: KeySource, terminal: Terminal): Promise<void> {
  const lines = await damageLines(source);
  if (lines.length === 0) return;
  for (const line of lines) terminal.error(`${line}\n`);
  terminal.error('What is shown may be incomplete or wrong, or contain deleted keys.\n');
  throw new CommandFailure(ExitCode.Error);
}

/** @throws CommandFailure if a history was read without some backups of a named store */
export function requireAllBackups({ problems = [] }: KeySource): void {
  const hint = 'What is shown may be incomplete.';
  if (problems.length > 0) throw new CommandFailure(ExitCode.Error, problems.join('\n'), { hint });
}
