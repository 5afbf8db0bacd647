import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { RecoveryTarget } from '../../base/recovery-target.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { ToolError } from '../../base/tool-error.js';
import { Client, type ClientOptions } from '../../client/client.js';
import { withTlsFiles } from '../../client/tls-files.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { read } from '../read/read.js';
import { TimeDoubts } from '../read/time-doubts.js';
import type { Completeness } from '../sources/completeness.js';
import { isEndpoint } from '../sources/endpoint-text.js';
import * as open from '../sources/open/open-source.js';
import { eachKey, prefixRange, type SourceRange } from '../sources/source.js';
import { type SourceState, stateOf } from '../sources/source-diff.js';
import { RevisionChooser } from '../sources/time/choose-revision.js';
import { type BackupAccess, deadlines, exportedError, keysOf } from './access.js';

/*
 * `openSource` of the public API `etcdkit/tools`. It opens a cluster, a file or backups at one
 * revision, for the functions of `keys.ts`. The caller gets a small object with a stable type, and
 * the internal objects stay behind it in a WeakMap.
 */

export interface OpenOptions extends BackupAccess {
  /** Limits the source to the keys with this prefix. Default: all keys. */
  readonly prefix?: string | Uint8Array | undefined;
  /** Default: the latest one. */
  readonly revision?: number | undefined;
  /** Chooses the state by its time, in backups with stored changes or in several locations. */
  readonly time?: Date | undefined;
}

/** The keys of a cluster, a file or a backup at one revision. */
export interface Source {
  readonly name: string;
  readonly revision: number;
  /** Yields the keys in order. Throws at the end if they may be wrong, incomplete or out of date. */
  keys(): AsyncIterable<KeyValue>;
  /** Closes connections and files, and removes what was unpacked. */
  close(): Promise<void>;
}

/** The internal objects behind an exported {@link Source}. */
export interface SourceParts extends SourceState {
  readonly prefix: Buffer;
  readonly range: SourceRange;
  readonly opened: open.Source;
  readonly request: open.SourceRequest;
  /** Set for a cluster. */
  readonly client: Client | undefined;
}

const openSources = new WeakMap<Source, SourceParts>();

/** @throws ToolError */
export function partsOf(source: Source): SourceParts {
  const parts = openSources.get(source);
  if (parts === undefined) throw new ToolError('invalid-argument', 'the source is not open');
  return parts;
}

/**
 * Is called after keys or changes have been read.
 * @throws ShortfallError if the answer may be wrong, incomplete or out of date
 */
export function requireCurrent({ shortfalls }: Completeness): void {
  requireNoShortfall(shortfalls);
}

/**
 * Opens keys and their history. The caller closes the result.
 * @param locations the options of a client, an endpoint, a snapshot, a data or WAL directory, or a
 *   directory or bucket of backups. A list of these, with a cluster only as the first, is joined
 *   into one history.
 * @throws ToolError, RpcError
 */
export async function openSource(
  locations: string | ClientOptions | readonly [string | ClientOptions, ...string[]],
  options: OpenOptions = {},
): Promise<Source> {
  const { signal, onProgress, onNotice } = options;
  const [location = '', ...others] = isList(locations) ? locations : ([locations] as const);
  const prefix = Buffer.from(options.prefix ?? '');
  const range = prefixRange(prefix);
  let client: Client | undefined;
  let opened: open.Source | undefined;
  const connect = (settings: ClientOptions): Client =>
    (client = new Client(withTlsFiles(settings)));
  const close = async (): Promise<void> => {
    client?.close();
    await opened?.close();
  };
  try {
    await checkLocations(location, others);
    const state = chosenState(options);
    // A single store of backups resolves a time while it is opened. With several locations, the
    // time is resolved afterwards, in their joined history.
    const millis = others.length > 0 ? state.timeMillis : undefined;
    const request: open.SourceRequest = {
      location:
        typeof location === 'string'
          ? location
          : { name: String(location.endpoints), client: connect(location) },
      others,
      state: millis === undefined ? state : {},
      readsRevisions: true,
      decryptionKeys: async () => keysOf(options),
      connect: async (endpoints) => connect({ endpoints }),
      callOptions: deadlines(typeof location === 'string' ? {} : location, signal),
      signal,
      onProgress,
      onNotice,
    };
    opened = await open.openSource(request);
    const onRead = () => signal?.throwIfAborted();
    const keys = await opened.keys({ scope: range, onProgress: onRead });
    const moment = millis === undefined ? undefined : { millis };
    const choice = moment && (await RevisionChooser.of(keys, {}, moment)).state(moment);
    const doubts = new TimeDoubts();
    if (choice?.estimate) doubts.onEstimate(choice);
    requireNoShortfall(await doubts.shortfalls(keys, { range }));
    const parts = {
      ...(await stateOf(keys, choice?.low ?? state.revision)),
      prefix,
      range,
      opened,
      request,
      client,
    };
    const source: Source = {
      name: opened.name,
      revision: parts.revision,
      async *keys() {
        try {
          const reading = read([partsOf(source).source], {
            scope: range,
            answer: ([one]) => eachKey(one, { range, revision: parts.revision }),
          });
          yield* reading;
          requireCurrent((await reading.result()).completeness);
        } catch (error) {
          throw exportedError(parts.opened.named(error), signal);
        }
      },
      close() {
        openSources.delete(source);
        return close();
      },
    };
    openSources.set(source, parts);
    return source;
  } catch (error) {
    await close();
    throw exportedError(opened?.named(error) ?? error, signal);
  }
}

/** @throws ToolError if a location is empty, or if any but the first is a cluster */
async function checkLocations(
  first: string | ClientOptions,
  others: readonly string[],
): Promise<void> {
  if ([first, ...others].includes(''))
    throw new ToolError('invalid-argument', 'the location is empty');
  for (const other of others) {
    if (await isEndpoint(nodeFs, other))
      throw new ToolError('invalid-argument', 'only the first location can be a cluster');
  }
}

function isList(value: unknown): value is readonly unknown[] {
  return Array.isArray(value);
}

function chosenState({ revision, time }: OpenOptions): RecoveryTarget {
  const timeMillis = time?.getTime();
  if (revision !== undefined && time !== undefined) {
    throw new ToolError('invalid-argument', 'revision and time are mutually exclusive');
  }
  if (Number.isNaN(timeMillis)) throw new ToolError('invalid-argument', 'the time is invalid');
  if (revision === undefined || (Number.isSafeInteger(revision) && revision > 0))
    return { revision, timeMillis };
  throw new ToolError('invalid-argument', `${revision} is not a revision`);
}
