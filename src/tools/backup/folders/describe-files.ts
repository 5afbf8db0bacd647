import { isoText } from '../../../base/period.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { Manifest } from '../manifest.js';
import { chainOf } from '../segments/chain.js';
import { clusterOfSnapshot, doubtOfFile } from '../snapshot-cluster.js';
import { snapshotFacts } from '../snapshot-facts.js';
import { type SnapshotTime, snapshotTime } from '../snapshot-time.js';
import { placedManifest } from '../timelines/continuity.js';
import { RowSample } from '../timelines/row-sample.js';
import { FileProblem, type FolderAccess, type OpenedFile, readFolderFile } from './folder-file.js';

/* Works out the manifests that the files of a folder would have if a store had taken them in. */

/** Each file is compared with this many before it, as a new backup is. */
const COMPARED_FILES = 32;

export interface FolderFile {
  readonly name: string;
  readonly bytes: number;
  readonly modifiedMillis: number;
}

export interface SoundFile extends FolderFile {
  /** Its dates only give the order in which the files were described. */
  readonly manifest: Manifest;
  readonly time: SnapshotTime;
  /** Of the present and the former members. */
  readonly memberIds: readonly string[];
}

export interface UnusableFile extends FolderFile {
  readonly problem: FileProblem;
}

/** Reads all of each file, and compares it with those before it. */
export async function describeFiles(
  access: FolderAccess,
  files: readonly FolderFile[],
  nowMillis: number,
  onFile: (bytes: number) => void,
): Promise<{ readonly sound: SoundFile[]; readonly unusable: UnusableFile[] }> {
  const sound: SoundFile[] = [];
  const unusable: UnusableFile[] = [];
  for (const file of files) {
    const described = await readFolderFile(access, file.name, (opened) =>
      describeFile(access, { ...file, ...opened }, sound, nowMillis),
    );
    if (described instanceof FileProblem) unusable.push({ ...file, problem: described });
    else sound.push(described);
    onFile(file.bytes);
  }
  return { sound, unusable };
}

async function describeFile(
  { store, signal }: FolderAccess,
  file: FolderFile & OpenedFile,
  earlier: readonly SoundFile[],
  nowMillis: number,
): Promise<SoundFile> {
  const { name, bytes, modifiedMillis, path, snapshotBytes, sha256 } = file;
  const sample = new RowSample(false, undefined);
  const facts = await snapshotFacts(nodeFs, path, { sample, signal });
  const { memberIds, derivedId, version } = await clusterOfSnapshot(nodeFs, path);
  const relative = earlier.find((other) => other.memberIds.some((id) => memberIds.includes(id)));
  const time = await timeOf(file, nowMillis);
  const doubt = await doubtOfFile(nodeFs, path);
  const described: Manifest = {
    name,
    startedAt: isoText(earlier.length),
    durationMillis: 0,
    createdBy: 'another tool',
    clusterId: relative?.manifest.clusterId ?? derivedId,
    memberId: memberIds[0] ?? '0',
    serverVersion: version,
    ...facts,
    row_sample: sample.text,
    snapshotBytes,
    file: { name, bytes, sha256, encodings: [] },
    made_after: [],
    ...(doubt && { doubt }),
    imported: { dated_by: time.source, is_id_derived: true },
    in_folder: true,
    verification: {},
  };
  const chains = earlier.slice(-COMPARED_FILES).map(({ manifest }) => chainOf(manifest, []));
  const backup = { manifest: described, fs: nodeFs, snapshot: path, source: {}, store, signal };
  const manifest = await placedManifest(backup, chains);
  return { name, bytes, modifiedMillis, manifest, time, memberIds };
}

async function timeOf(
  { path, modifiedMillis }: FolderFile & OpenedFile,
  nowMillis: number,
): Promise<SnapshotTime> {
  const clues = { givenMillis: undefined, manifest: undefined, modifiedMillis, nowMillis };
  const time = await snapshotTime(path, clues);
  // A heartbeat from the future has been cut back to the present, and says nothing of the order.
  if (time.source !== 'leases' || time.millis < nowMillis) return time;
  return { millis: Math.floor(Math.min(modifiedMillis, nowMillis)), source: 'file-time' };
}
