import { basename, dirname, join } from 'node:path';
import { isError } from '../../../base/errors.js';
import { runStep } from '../../../base/operation.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { isReadOnce } from '../../../base/platform/files/places.js';
import {
  type TemporaryDirectory,
  temporaryDirectory,
} from '../../../base/platform/files/temporary-directory.js';
import { isKnownDirectory } from '../../../base/platform/files/whole-file.js';
import { boundsOf } from '../../../base/range-bounds.js';
import type { RecoveryTarget } from '../../../base/recovery-target.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { backupError } from '../../backup/backup-error.js';
import type { FullBackup } from '../../backup/reading/chain-reader.js';
import type { StoreListing, StoreReader } from '../../backup/reading/store-reader.js';
import type { RecoveredSnapshot, UnpackSettings } from '../../backup/restore/recovered-snapshot.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import { SnapshotFile } from '../../files/snapshots/snapshot-save.js';
import { ClusterSource } from '../cluster-source.js';
import type { DatabaseSourceOptions } from '../database-source.js';
import { isEndpoint } from '../endpoint-text.js';
import type { ExtentGroup, Place } from '../history/extent.js';
import { ALL_KEYS, type KeySource, type SourceRange } from '../source.js';
import { asDataDirectory, memberFormOf } from './member-form.js';
import { receiveStream } from './received-stream.js';
import { needsUnpacking, requireNoBackups } from './source-kind.js';

/*
 * Opens whatever a user names as a source. There are three ways:
 * - An endpoint, a data directory, a log or a plain database file is read where it is.
 * - Several locations, a cluster with its backups, or a store whose changes are wanted become the
 *   *places* of a joined history (`history/`), which reads only the files that it needs.
 * - Everything else, such as a compressed snapshot or one state of a store, is first unpacked into
 *   a temporary snapshot.
 *
 * The code that reads backups, histories and logs is large. It is loaded on demand, because a
 * command such as `snapshot status` only needs the path of a file.
 */

/** A cluster with a client that the caller closes. */
interface ConnectedCluster {
  readonly name: string;
  readonly client: Client;
}

/** Where a cluster's compacted history may be. Each place is opened only if it is needed. */
export interface ClusterPast {
  readonly backups: readonly string[];
  readonly dataDirectory?: string | undefined;
  readonly walDirectory?: string | undefined;
}

export interface SourceOptions extends Omit<UnpackSettings, 'keys'> {
  /** The state to take from a directory or bucket of backups. Default: the latest. */
  readonly state?: RecoveryTarget | undefined;
  /**
   * Whether the caller passes `state.revision` to each of its reads. If so, any source may be
   * opened with a revision. If not, the caller reads the source's latest state, so a revision is
   * accepted only for a store of backups, from which a snapshot at exactly that revision is built.
   */
  readonly readsRevisions?: boolean | undefined;
  /**
   * The directory of the write-ahead log, if the location is a data directory that keeps its log
   * elsewhere.
   */
  readonly walDirectory?: string | undefined;
  /** Whether the caller tells the user which backup it reads. Otherwise that is a notice. */
  readonly namesBackup?: boolean | undefined;
  /** Whether anything but a backup, a store of backups or a snapshot is refused. */
  readonly isBackup?: boolean | undefined;
  /**
   * Where to unpack the snapshot: the path of a temporary directory, to which a random ending is
   * added. A restore chooses one on the file system of the new data directory, so that it can move
   * the snapshot there instead of copying it. Default: in the system's temporary directory.
   */
  readonly keptPrefix?: string | undefined;
  /** Returns the keys of encrypted backups. It is called only if something must be unpacked. */
  readonly decryptionKeys?: (() => Promise<DecryptionKeys>) | undefined;
  /** Returns a client that the caller closes. Without this function, all locations are paths. */
  readonly connect?: ((endpoint: string) => Promise<Client>) | undefined;
  /** Returns the options of a call that starts now. */
  readonly callOptions?: (() => CallOptions) | undefined;
}

export interface SourceRequest extends SourceOptions {
  /** As text: an endpoint, a file, a pipe, a data or WAL directory, or a store of backups. */
  readonly location: string | ConnectedCluster;
  /** Further locations with parts of the same history. `state` must then have no time. */
  readonly others?: readonly string[] | undefined;
  /** The cluster's backups and data directory. Only used if the location is a cluster. */
  readonly past?: ClusterPast | undefined;
  /**
   * Whether the caller reads changes. A directory or bucket is then opened as one history of all
   * its backups, instead of being unpacked at one state.
   */
  readonly readsChanges?: boolean | undefined;
  /** See {@link Place.triesOtherBackups}. Default: a damaged backup fails the read. */
  readonly triesOtherBackups?: boolean | undefined;
  /**
   * Whether the caller reads only a single key, and only at `state`. That key is then looked up in
   * a directory or bucket of backups, and no snapshot of the whole state is built.
   */
  readonly readsOneKey?: boolean | undefined;
  /** Set if the caller reads a later revision than that of `state` too; infinite for the latest. */
  readonly lastRevision?: number | undefined;
  /** Whether a member may answer from its local data. */
  readonly serializable?: boolean | undefined;
  /** How to read the Leases of Kubernetes in backups, which date their changes. */
  readonly decoding?: DecodeOptions | undefined;
}

type KeysOptions = Pick<DatabaseSourceOptions, 'name' | 'scope' | 'onProgress' | 'checksHash'>;

/** An open source. Files may belong to a running server, and are never changed. */
export interface Source {
  /** The location as the user knows it. */
  readonly name: string;
  /** Set if the location was unpacked. */
  readonly backup: RecoveredSnapshot | undefined;
  /** The full backup from which it was unpacked; undefined for a snapshot without a manifest. */
  readonly fullBackup: FullBackup | undefined;
  /** Whether the snapshot was unpacked at `keptPrefix`, and may be moved. */
  readonly isDisposable: boolean;
  /**
   * Opens the keys and their history, until the source is closed.
   * @throws the errors of `openDatabase`, ToolError
   */
  keys(options?: KeysOptions): Promise<KeySource>;
  /**
   * Returns the source as a local file or directory. For a cluster, each call fetches a new
   * snapshot.
   */
  path(): Promise<string>;
  /**
   * Opens one location as it is now, with the settings of this source, but joined with nothing.
   * Closing the result frees its temporary files. It is closed with this source at the latest.
   * @param location default: this source's own
   */
  reopen(location?: string): Promise<Source>;
  /** Creates an empty, private directory, which is removed when the source is closed. */
  temporaryDirectory(): Promise<string>;
  /** Replaces the path of an unpacked snapshot in an error's message with the source's name. */
  named(error: unknown): unknown;
  /** Like {@link named}, for a text. */
  withName(text: string): string;
  close(): Promise<void>;
}

/** @throws ToolError, and the errors of `connect` */
export function openSource(request: SourceRequest): Promise<Source> {
  return openOrClose(new OpenedSource(request));
}

async function openOrClose(source: OpenedSource): Promise<Source> {
  try {
    await source.open();
    return source;
  } catch (error) {
    await source.close();
    throw source.named(error);
  }
}

/** Runs `work` with a source, and closes it afterwards. */
export async function withSource<T>(
  request: SourceRequest,
  work: (source: Source) => Promise<T>,
): Promise<T> {
  const source = await openSource(request);
  try {
    return await work(source);
  } catch (error) {
    throw source.named(error);
  } finally {
    await source.close();
  }
}

/**
 * Runs `work` with the settings for unpacking.
 * @throws ToolError for all known errors of backups
 */
export async function unpacking<T>(
  options: SourceOptions,
  work: (settings: UnpackSettings) => Promise<T>,
): Promise<T> {
  try {
    return await work({ ...options, keys: await options.decryptionKeys?.() });
  } catch (error) {
    throw backupError(error);
  }
}

/**
 * Returns the backups in a directory or bucket, or undefined if the location is something else.
 * @throws ToolError
 */
export async function backupsAt(
  location: string,
  options?: SourceOptions,
): Promise<StoreListing | undefined> {
  if ((await isReadOnce(location)) || !(await needsUnpacking(location))) return undefined;
  const listing = await listingOf(location, options);
  return listing.kind === 'store' ? listing : undefined;
}

/**
 * @param options has the keys for a folder of encrypted snapshots; a store is listed without them
 * @throws ToolError
 */
export async function listingOf(
  location: string,
  options: SourceOptions = {},
): Promise<StoreListing> {
  const { listStore } = await import('../../backup/reading/store-reader.js');
  return unpacking(options, (settings) => listStore(location, settings));
}

class OpenedSource implements Source {
  readonly name: string;
  backup: RecoveredSnapshot | undefined;
  fullBackup: FullBackup | undefined;
  readonly #request: SourceRequest;
  #client: Client | undefined;
  /** If the location is a pipe: the path of the file into which it was copied. */
  #received: string | undefined;
  #unpacked: string | undefined;
  /** If the location is an archive or a directory `member`: its data directory. */
  #member: string | undefined;
  #temporary: Promise<TemporaryDirectory> | undefined;
  #kept: TemporaryDirectory | undefined;
  /**
   * Whether the location is a place of a joined history, which fetches only the files that a read
   * needs. The location is then unpacked only if {@link path} is called.
   */
  #isPlace = false;
  /** The backups at the location, if they have been listed. */
  #backups: StoreListing | undefined;
  #opening: Promise<void> | undefined;
  #directories = 0;
  readonly #opened: KeySource[] = [];
  readonly #reopened = new Set<Source>();
  readonly #onClose: (() => void) | undefined;

  constructor(request: SourceRequest, onClose?: () => void) {
    this.#onClose = onClose;
    const { location } = request;
    this.name = typeof location === 'string' ? location : location.name;
    this.#request = request;
  }

  async open(): Promise<void> {
    const { location, others = [], readsChanges, readsOneKey, signal } = this.#request;
    signal?.throwIfAborted();
    if (typeof location === 'string' && !(await isEndpoint(nodeFs, location))) {
      const readsInPlace = readsChanges || readsOneKey;
      if (others.length === 0 && readsInPlace)
        this.#backups = await backupsAt(location, this.#request);
      this.#isPlace = others.length > 0 || this.#backups !== undefined;
    }
    if (!this.#isPlace) await this.#openLocation();
  }

  async #openLocation(): Promise<void> {
    const { state = {}, readsRevisions, isBackup, connect } = this.#request;
    const location = await this.#readableLocation();
    const ofBackups = readsRevisions ? { ...state, revision: undefined } : state;
    // An archive that is given as a backup is unpacked as one.
    const mayBeMember =
      typeof location === 'string' && (!isBackup || (await isKnownDirectory(nodeFs, location)));
    const form = mayBeMember && (await memberFormOf(location));
    if (typeof location === 'string' && form && isBackup) {
      const newPath = () => this.temporaryDirectory();
      await this.#recover(await asDataDirectory(location, form, newPath, this.#request), state);
    } else if (typeof location === 'string' && form) {
      requireNoBackups(this.name, ofBackups);
      this.#member = await asDataDirectory(
        location,
        form,
        () => this.temporaryDirectory(),
        this.#request,
      );
      if (form !== 'member') this.#unpacked = this.#member;
    } else if (typeof location === 'string' && (isBackup || (await needsUnpacking(location)))) {
      await this.#recover(location, state);
    } else {
      requireNoBackups(this.name, ofBackups);
      if (typeof location !== 'string') this.#client = location.client;
      else if (await isEndpoint(nodeFs, location)) this.#client = await connect?.(location);
    }
  }

  /**
   * Returns the location, or a temporary copy if it is a pipe. Reading a database needs random
   * access, which a pipe does not allow.
   */
  async #readableLocation(): Promise<SourceRequest['location']> {
    const { location } = this.#request;
    if (typeof location !== 'string' || !(await isReadOnce(location))) return location;
    this.#received = await receiveStream(location, await this.temporaryDirectory(), this.#request);
    this.#unpacked = this.#received;
    return this.#received;
  }

  async #recover(location: string, state: RecoveryTarget): Promise<void> {
    const { readsRevisions, isBackup, namesBackup, onNotice } = this.#request;
    const { recoverSnapshot } = await import('../../backup/restore/recovered-snapshot.js');
    const { fullBackupOf } = await import('../../backup/reading/chain-reader.js');
    this.backup = await unpacking(this.#request, async (settings) => {
      const directory = await this.temporaryDirectory();
      this.#kept = await this.#keptDirectory();
      const places = { directory, keptDirectory: this.#kept?.path };
      return recoverSnapshot({ ...settings, location, state, readsRevisions, ...places });
    });
    const { path, manifest, revision, isChosen } = this.backup;
    this.#unpacked = path;
    this.fullBackup = manifest && fullBackupOf(manifest);
    if (isChosen && !isBackup && !namesBackup)
      onNotice?.(`reading revision ${revision} of the backup ${this.fullBackup?.name}`);
  }

  get isDisposable(): boolean {
    return this.#kept !== undefined;
  }

  async #keptDirectory(): Promise<TemporaryDirectory | undefined> {
    const { keptPrefix } = this.#request;
    if (keptPrefix === undefined) return undefined;
    const parent = dirname(keptPrefix);
    return temporaryDirectory(basename(keptPrefix), { parent }).catch((error: unknown) => {
      // If the directory cannot be created, the system's temporary directory is used. The caller
      // will then fail to write to the same parent directory, and its error names the path that the
      // user has given instead of a temporary one.
      if (isSystemError(error)) return undefined;
      throw error;
    });
  }

  async keys(options: KeysOptions = {}): Promise<KeySource> {
    const { others = [] } = this.#request;
    if (this.#backups !== undefined && !this.#request.readsChanges)
      return this.#oneKey(this.#backups, options);
    const places = this.#places(options);
    if (places.length === 0) return this.#ownKeys(options);
    const { JoinedHistory } = await import('../history/joined-history.js');
    const { name = [this.name, ...others].join(' + '), scope = ALL_KEYS, onProgress } = options;
    const cluster = this.#isPlace ? undefined : await this.#ownKeys(options);
    return this.#keep(await JoinedHistory.open({ name, cluster, places, scope, onProgress }));
  }

  /**
   * Opens a store of backups for reading one key, `options.scope`. Only if that key cannot be
   * looked up directly is a snapshot of the whole state built.
   */
  async #oneKey(backups: StoreListing, options: KeysOptions): Promise<KeySource> {
    const { openStoredKey } = await import('./places.js');
    const { state = {} } = this.#request;
    const { scope = ALL_KEYS } = options;
    const keys = await this.#reading(backups, scope, (store) => openStoredKey(store, state, scope));
    return keys === undefined ? this.#ownKeys(options) : this.#keep(keys);
  }

  #reading<T>(
    backups: StoreListing,
    scope: SourceRange,
    work: (store: StoreReader) => Promise<T>,
  ): Promise<T> {
    const temporaryDirectory = () => this.temporaryDirectory();
    const rows = { scope: boundsOf(scope), decoding: this.#request.decoding, temporaryDirectory };
    return unpacking(this.#request, async (settings) =>
      work(await backups.open({ ...settings, ...rows })),
    );
  }

  /** Returns the places to join: those that the user has named, and then those of the context. */
  #places(options: KeysOptions): Place[] {
    const { others = [], walDirectory } = this.#request;
    const past = this.#client && this.#request.past;
    const named = this.#isPlace ? [this.name, ...others] : others;
    const placeOf =
      (role: Place['role'], log?: string) =>
      (location: string): Place => ({
        name: location,
        role,
        triesOtherBackups: role === 'named' && this.#request.triesOtherBackups === true,
        mayBeAway: others.length > 0 && location.includes('://'),
        open: (clusterId) => this.#openPlace({ location, walDirectory: log }, clusterId, options),
      });
    const unnamed = (locations: readonly (string | undefined)[] = []): string[] =>
      locations.flatMap((each) => (each === undefined || named.includes(each) ? [] : each));
    return [
      ...named.map(placeOf('named', walDirectory)),
      ...unnamed(past?.backups).map(placeOf('backups')),
      ...unnamed([past?.dataDirectory]).map(placeOf('member', past?.walDirectory)),
    ];
  }

  async #openPlace(
    { location, walDirectory }: { location: string; walDirectory: string | undefined },
    clusterId: bigint | undefined,
    { scope = ALL_KEYS, onProgress }: KeysOptions,
  ): Promise<ExtentGroup> {
    const { extentsOfSource, extentsOfStore } = await import('./places.js');
    const { others: _, past: __, state = {}, ...shared } = this.#request;
    const backups = this.#backups ?? (await backupsAt(location, this.#request));
    if (backups !== undefined) {
      return this.#reading(backups, scope, (store) => extentsOfStore(store, state, clusterId));
    }
    const log = (await nodeFs.stat(location))?.isDirectory ? walDirectory : undefined;
    const source = await openSource({
      ...shared,
      location,
      walDirectory: log,
      onNotice: this.#client === undefined ? shared.onNotice : undefined,
      readsChanges: false,
    });
    try {
      return await extentsOfSource(await source.keys({ scope, onProgress }), () => source.close());
    } catch (error) {
      await source.close();
      throw source.named(error);
    }
  }

  /** Opens the keys of the location alone, without any other place. */
  async #ownKeys(options: KeysOptions): Promise<KeySource> {
    const { name = this.name, scope, checksHash = true } = options;
    if (this.#client !== undefined) {
      const { callOptions, serializable, signal, onProgress, onNotice } = this.#request;
      const reading = { callOptions, serializable, signal, onProgress, onNotice };
      return this.#keep(new ClusterSource({ client: this.#client, name, scope, ...reading }));
    }
    const { openFiles } = await import('../open-files.js');
    const { walDirectory, state, lastRevision } = this.#request;
    const temporary = await this.temporaryDirectory();
    const path = await this.path();
    const storedTimes = this.#storedTimes();
    const request = { ...options, fs: nodeFs, path, name, temporary, checksHash, storedTimes };
    const original = path === this.#unpacked ? this.name : undefined;
    const reading = { revision: state?.revision, lastRevision, backup: this.fullBackup };
    return this.#keep(await openFiles({ ...request, ...reading, original, walDirectory }));
  }

  /**
   * If the snapshot came from a store, returns a function that reads the times of its revisions
   * there.
   */
  #storedTimes(): DatabaseSourceOptions['storedTimes'] {
    const backup = this.fullBackup?.name;
    if (backup === undefined) return undefined;
    return async (request) => {
      const { timesOfBackup } = await import('./places.js');
      const temporaryDirectory = () => this.temporaryDirectory();
      return unpacking(this.#request, async ({ keys }) => {
        const listing = await listingOf(this.name);
        const store = await listing.open({ scope: boundsOf(ALL_KEYS), keys, temporaryDirectory });
        return timesOfBackup(store, backup, request);
      });
    };
  }

  #keep(keys: KeySource): KeySource {
    this.#opened.push(keys);
    return keys;
  }

  async path(): Promise<string> {
    if (this.#isPlace) this.#opening ??= this.#openLocation();
    await this.#opening;
    if (this.#client === undefined) return this.#member ?? this.#unpacked ?? this.name;
    const { maintenance } = this.#client;
    const { callOptions, signal } = this.#request;
    // The stream may take arbitrarily long and has no deadline, so check first that the server
    // answers.
    await maintenance.status(callOptions?.());
    const path = join(await this.temporaryDirectory(), 'snapshot.db');
    await runStep(`fetching a snapshot of ${this.name}`, this.#request, async (report) => {
      const file = await SnapshotFile.create(nodeFs, path);
      try {
        for await (const { blob, remainingBytes } of maintenance.snapshot({ signal })) {
          await file.write(blob, remainingBytes);
          report(file.size, file.size + remainingBytes);
        }
        await file.finish();
      } catch (error) {
        await file.discard();
        throw error;
      }
    });
    return path;
  }

  async reopen(location?: string): Promise<Source> {
    const { others: _, past: __, state, walDirectory, ...shared } = this.#request;
    const client = location === undefined ? this.#client : undefined;
    const path = location ?? (client || this.#isPlace ? this.name : await this.path());
    const isStore = this.#isPlace && (await backupsAt(path, this.#request)) !== undefined;
    const isDirectory = !client && !isStore && (await nodeFs.stat(path))?.isDirectory;
    const request = {
      ...shared,
      location: client ? { name: this.name, client } : path,
      state: isStore ? state : undefined,
      walDirectory: isDirectory ? walDirectory : undefined,
      readsChanges: false,
      onNotice: undefined,
    };
    const source: OpenedSource = new OpenedSource(request, () => this.#reopened.delete(source));
    this.#reopened.add(source);
    return openOrClose(source);
  }

  async temporaryDirectory(): Promise<string> {
    this.#temporary ??= temporaryDirectory('etcdkit-source-');
    const path = join((await this.#temporary).path, String(this.#directories++));
    await nodeFs.makeDirectory(path, { mode: 0o700 });
    return path;
  }

  named(error: unknown): unknown {
    if (isError(error) && this.withName(error.message) !== error.message)
      error.message = this.withName(error.message);
    return error;
  }

  withName(text: string): string {
    const paths = [this.#unpacked, this.#received].filter((path) => path !== undefined);
    return paths.reduce((rest, path) => rest.replaceAll(path, () => this.name), text);
  }

  async close(): Promise<void> {
    this.#onClose?.();
    try {
      for (const source of this.#reopened) await source.close();
      for (const keys of this.#opened.splice(0)) await keys.close();
    } finally {
      // A directory that could not be created has already been reported.
      const temporary = await this.#temporary?.catch(() => undefined);
      await Promise.all([temporary?.remove(), this.#kept?.remove()]);
    }
  }
}
