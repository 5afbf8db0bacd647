import { posix } from 'node:path';
import { MINUTE } from '../../../base/period.js';
import { FileTree, type TreeEntry } from '../../../base/platform/files/file-tree.js';
import { AUTHORITY_KEY } from '../../nodes/emptied-files.js';
import { isInManifestDirectory } from '../../pods/copied-node.js';
import { ARCHIVE_LIMITS } from './archive.js';

/*
 * A backup follower is still running while somebody deletes files. One that is deleted on purpose
 * must stay deleted, but a deletion may also be the very accident from which the node has to be
 * restored. Its effect tells the two apart: only after the first does the node still have all that
 * it needs.
 */

/** A wipe may begin with files that nothing needs. So these are not forgotten at once. */
const WIPE_MILLIS = 10 * MINUTE;

export interface FilesNow {
  readonly tree: FileTree;
  /** False if something that is needed could not be read. */
  readonly isComplete: boolean;
  /** Whether all static pods of the control plane are still there. */
  readonly hasAllPods: boolean;
  /** Returns the paths without which the programs in some files may not work. */
  neededIn(tree: FileTree): Promise<readonly string[]>;
}

/** Whether an entry has an effect just by being there, as a manifest or a drop-in has. */
function isReadByListing({ path }: TreeEntry): boolean {
  return isInManifestDirectory(path) || posix.dirname(path).endsWith('.d');
}

/** Remembers what was deleted on a node, and decides what its archives keep until the next full backup. */
export class DeletedFiles {
  #recent: { readonly entry: TreeEntry; readonly millis: number }[] = [];

  /** Adds to the current files those of the last archive that must stay, as long as they fit. */
  async keep(before: FileTree, now: FilesNow, millis: number): Promise<void> {
    const { tree, isComplete, hasAllPods } = now;
    const isGone = ({ path }: TreeEntry): boolean => tree.get(path) === undefined;
    this.#recent = this.#recent.filter(
      (each) => millis - each.millis < WIPE_MILLIS && isGone(each.entry),
    );
    const recent = this.#recent.map(({ entry }) => entry);
    const deleted = before.entries.filter(isGone);
    const lost = [...deleted, ...recent];
    if (lost.length === 0) return;

    const isMostLost = lost.filter(({ kind }) => kind !== 'directory').length > tree.files.length;
    const kept =
      isMostLost || !isComplete
        ? lost.filter((entry) => isMostLost || !hasAllPods || !isInManifestDirectory(entry.path))
        : await stillNeeded(lost, now);
    const dropped = deleted.filter((entry) => !kept.includes(entry) && !isReadByListing(entry));
    const remembered = dropped.filter(({ path }) => !recent.some((each) => each.path === path));
    this.#recent.push(...remembered.map((entry) => ({ entry, millis })));
    this.#recent = fits(this.#recent.map(({ entry }) => entry)) ? this.#recent : [];
    if (fits([...tree.entries, ...kept])) addAll(tree, kept);
  }
}

/** Returns the lost files that are still needed, with the directories and links that lead to them. */
async function stillNeeded(
  lost: readonly TreeEntry[],
  { tree, neededIn }: FilesNow,
): Promise<TreeEntry[]> {
  const whole = new FileTree();
  addAll(whole, [...tree.entries, ...lost.filter((entry) => !isReadByListing(entry))]);
  const irreplaceable = lost.map(({ path }) => path).filter((path) => AUTHORITY_KEY.test(path));
  const paths = [...(await neededIn(whole)), ...irreplaceable].filter((path) => !tree.has(path));
  const ends = [...paths, ...paths.flatMap((path) => whole.find(path)?.path ?? [])];
  const isAround = (outer: string, inner: string): boolean => `${inner}/`.startsWith(`${outer}/`);
  return lost.filter(({ path }) => ends.some((end) => isAround(path, end) || isAround(end, path)));
}

function addAll(tree: FileTree, entries: readonly TreeEntry[]): void {
  for (const entry of entries.toSorted((a, b) => (a.path < b.path ? -1 : 1))) tree.add(entry);
}

function fits(entries: readonly TreeEntry[]): boolean {
  const bytes = entries.reduce((sum, { content }) => sum + content.length, 0);
  return entries.length <= ARCHIVE_LIMITS.maxEntries && bytes <= ARCHIVE_LIMITS.maxBytes;
}
