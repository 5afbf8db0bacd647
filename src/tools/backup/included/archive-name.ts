import { backupName } from '../../stores/file-names.js';
import type { StoredFile } from '../../stores/store.js';

/**
 * The files that one node had at one moment, stored beside a backup as an encrypted tar. Its name
 * says all that retention and the choice of an archive need, so several nodes can add theirs to one
 * backup without changing its manifest. Earlier releases ignore it, and remove it with its backup.
 */
export interface Archive {
  readonly file: string;
  readonly backup: string;
  /** The cluster had reached this revision when the files were read. */
  readonly revision: number;
  readonly millis: number;
  /** The start of the SHA-256 of the stored file, which tells damage from a wrong key. */
  readonly checksum: string;
  /** See {@link nodeName}. */
  readonly node: string;
  /** Whether it was made with `--include-control-plane`. */
  readonly isControlPlane: boolean;
  /** How many of the control plane's four static pods it has. */
  readonly pods: number;
  /** False if some files could not be read. */
  readonly isComplete: boolean;
}

export const CHECKSUM_CHARACTERS = 16;
/** Keeps the temporary name of an archive within the 255 bytes that file systems allow. */
const MAX_NODE_CHARACTERS = 100;
const ARCHIVE_FILE =
  /^([\dT.-]+Z)\.([\w.-]+)\.(\d{1,16})_([\d-]+T)([\d.-]+Z)_([0-9a-f]{16})\.(?:control-plane-(\d)|files)(\.incomplete)?\.tar\.age$/;

/** Returns the form of a member's name, or else of a host name, that stands in a file name. */
export function nodeName(name: string): string {
  return (
    name
      .toLowerCase()
      .replace(/[^\w.-]/g, '-')
      .slice(0, MAX_NODE_CHARACTERS) || 'unnamed'
  );
}

export function archiveFile(archive: Omit<Archive, 'file'>): string {
  const { backup, node, revision, millis, checksum, isControlPlane, pods, isComplete } = archive;
  const kind =
    (isControlPlane ? `control-plane-${pods}` : 'files') + (isComplete ? '' : '.incomplete');
  return `${backup}.${node}.${revision}_${backupName(millis)}_${checksum}.${kind}.tar.age`;
}

/** Returns undefined if the file is not an archive. */
function parseArchive(file: string): Archive | undefined {
  const [, backup, node = '', revision, day, time = '', checksum = '', pods, incomplete] =
    ARCHIVE_FILE.exec(file) ?? [];
  const millis = Date.parse(day + time.replaceAll('-', ':'));
  if (backup === undefined || Number.isNaN(millis)) return undefined;
  const flags = {
    isControlPlane: pods !== undefined,
    pods: Number(pods ?? 0),
    isComplete: incomplete === undefined,
  };
  return { file, backup, node, revision: Number(revision), millis, checksum, ...flags };
}

/** Returns the archives in a listing, by revision and then by time. */
export function archivesIn(files: readonly Pick<StoredFile, 'name'>[]): Archive[] {
  return files
    .flatMap(({ name }) => (name.endsWith('.tar.age') && parseArchive(name)) || [])
    .sort((a, b) => a.revision - b.revision || a.millis - b.millis);
}

/** Returns the nodes of some archives. The one with the latest archive comes last. */
export function nodesOf(archives: readonly Archive[]): string[] {
  return [...new Set(archives.map(({ node }) => node).reverse())].reverse();
}
