import { join, resolve } from 'node:path';
import { type OperationOptions, runStep } from '../../../base/operation.js';
import { isoText } from '../../../base/period.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { modifiedMillisOf } from '../../../base/platform/files/places.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { UnpackRefusal } from '../../archives/refusal.js';
import { BackupKeyError } from '../../encryption/encryption-keys.js';
import { DirectoryStore } from '../../stores/directory-store.js';
import {
  isNamedLikeSnapshot,
  isSnapshotFolder,
  mayBeSnapshot,
} from '../../stores/snapshot-files.js';
import { type BackupStore, StoreError } from '../../stores/store.js';
import type { CatalogEntry, DescribedStore } from '../catalog.js';
import { ManifestError } from '../manifest.js';
import { describeFiles, type FolderFile, type UnusableFile } from './describe-files.js';
import { datedByContents, hasHeartbeats, requireKnownOrder, withUnusable } from './file-order.js';
import { FileProblem, type FolderAccess } from './folder-file.js';

/*
 * Presents a folder of other tools' snapshots as a store. Its manifests exist only in memory, so
 * all that chooses, checks and restores backups works on it, and nothing is written into it.
 */

export interface FolderSettings extends OperationOptions, Pick<FolderAccess, 'keys' | 'maxBytes'> {}

/** One command opens its source several times, and reading a folder takes long. */
let lastRead:
  | (Pick<DescribedStore, 'catalog'> & FolderSettings & { signature: string })
  | undefined;

/**
 * Reads every snapshot in a directory for which `isSnapshotFolder` holds.
 * @throws ToolError if their order is not known; StoreError
 */
export async function openSnapshotFolder(
  path: string,
  settings: FolderSettings,
): Promise<DescribedStore> {
  const directory = new DirectoryStore({ fs: nodeFs, clock: nodeClock, path });
  const files = await filesByTimestamp(directory);
  const inner = await innerFolders(path);
  const signature = JSON.stringify([path, resolve(path), files, inner]);
  const { keys } = settings;
  const hasNewKeys = keys !== undefined && keys !== lastRead?.keys;
  if (lastRead?.signature !== signature || (hasNewKeys && lastRead.catalog.some(lacksKey))) {
    lastRead = { signature, keys, catalog: await readCatalogOf(directory, files, inner, settings) };
  }
  const refuse = async (): Promise<never> => {
    throw new StoreError(
      `${path} has the snapshots of another tool, and is never written to`,
      undefined,
    );
  };
  return {
    directory: path,
    catalog: lastRead.catalog,
    list: () => directory.list(),
    read: (name) => directory.read(name),
    locate: (name) => directory.locate(name),
    ...{ prepare: refuse, claim: refuse, create: refuse, duplicate: refuse },
    ...{ remove: refuse, removeBackup: refuse },
  };
}

function lacksKey({ manifest }: CatalogEntry): boolean {
  return manifest instanceof ManifestError && manifest.refusal instanceof BackupKeyError;
}

async function filesByTimestamp(store: BackupStore): Promise<FolderFile[]> {
  const files: FolderFile[] = [];
  for (const { name, bytes } of await store.list()) {
    // A pipe has no timestamp, and must not be opened.
    const modifiedMillis = mayBeSnapshot(name)
      ? await modifiedMillisOf(store.locate(name))
      : undefined;
    if (modifiedMillis !== undefined) files.push({ name, bytes, modifiedMillis });
  }
  return files.sort((one, other) => one.modifiedMillis - other.modifiedMillis);
}

/** Subdirectories are not read, but one with snapshots may have the newest. It has the time of its last. */
async function innerFolders(parent: string): Promise<UnusableFile[]> {
  const folders: UnusableFile[] = [];
  for (const name of (await nodeFs.readDirectory(parent)).filter(mayBeSnapshot)) {
    const path = join(parent, name);
    if (!(await isSnapshotFolder(path))) continue;
    const files = await filesByTimestamp(
      new DirectoryStore({ fs: nodeFs, clock: nodeClock, path }),
    );
    const refusal = new UnpackRefusal('it is a folder', 'name it, or one of its snapshots');
    const problem = new FileProblem(refusal.message, true, refusal);
    folders.push({ name, bytes: 0, modifiedMillis: files.at(-1)?.modifiedMillis ?? 0, problem });
  }
  return folders;
}

async function readCatalogOf(
  store: BackupStore,
  files: readonly FolderFile[],
  inner: readonly UnusableFile[],
  settings: FolderSettings,
): Promise<CatalogEntry[]> {
  const nowMillis = nodeClock.wallMillis();
  const scratch = await temporaryDirectory('etcdkit-folder-');
  const { keys, maxBytes, signal } = settings;
  const access = { store, scratch: scratch.path, keys, maxBytes, signal };
  const describe = (some: readonly FolderFile[]) =>
    runStep(`reading ${some.length} snapshots`, settings, (report) => {
      const total = some.reduce((sum, { bytes }) => sum + bytes, 0);
      let done = 0;
      return describeFiles(access, some, nowMillis, (bytes) => {
        done += bytes;
        report(done, total);
      });
    });
  try {
    // Each file is compared with the one before it. The timestamps mostly have the right order, so
    // that one pass is enough.
    const first = await describe(files);
    const dated = datedByContents(first.sound);
    const isInOrder = dated.every(({ name }, at) => name === first.sound[at]?.name);
    const byName = new Map(files.map((file) => [file.name, file]));
    const second = isInOrder
      ? undefined
      : await describe(dated.flatMap(({ name }) => byName.get(name) ?? []));
    const { sound } = second ?? first;
    requireKnownOrder(store, sound);

    const names = sound.map(({ name }) => name);
    const unusable = [...first.unusable, ...(second?.unusable ?? []), ...inner].filter(
      ({ name, problem }) => problem.mayHoldSnapshot || isNamedLikeSnapshot(name, names),
    );
    const times = new Map(dated.map(({ name, millis }) => [name, millis]));
    // A cluster and one that was restored from it have the same rows. Only true times tell which is which.
    const guessed = hasHeartbeats(sound) ? {} : { succeeds: undefined };
    return withUnusable(sound, unusable).map((file) => {
      const { name } = file;
      if ('problem' in file) return { name, file: name, manifest: file.problem };
      const startedAt = isoText(times.get(name) ?? 0);
      return { name, file: name, manifest: { ...file.manifest, ...guessed, startedAt } };
    });
  } finally {
    await scratch.remove();
  }
}
