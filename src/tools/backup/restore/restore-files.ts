import { hostname } from 'node:os';
import { counted } from '../../../base/counted.js';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { conflictsIn, writeTree } from '../../../base/platform/files/write-tree.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { isPodManifest } from '../../pods/copied-node.js';
import { nodeName } from '../included/archive-name.js';
import type { StoredFiles } from './stored-files.js';

/* Puts the included files of a node back, for `--with-files` and `--files-to`. */

const SHOWN_NAMES = 10;

/**
 * Chooses whose files are restored. Those of another node would make this one its double.
 * @param wanted the node that the user or this machine's manifest names
 * @param members the names of the members in the snapshot
 * @throws ToolError if that is not certain
 */
export function chooseNode(
  { nodes }: StoredFiles,
  wanted: string | undefined,
  members: readonly string[],
): string {
  const list = nodes.slice(-SHOWN_NAMES).sort().join(', ');
  const hint = `there are files of ${list}; if this machine replaces one of these nodes, choose with --node`;
  const host = nodeName(hostname());
  const isThisHost = (node: string): boolean => node === host || node === host.split('.')[0];
  const named = wanted ?? members.map(nodeName).find(isThisHost);
  if (named !== undefined && nodes.includes(nodeName(named))) return nodeName(named);
  if (
    named !== undefined &&
    (wanted !== undefined || members.some((name) => nodes.includes(nodeName(name))))
  ) {
    throw new ToolError('failed', `the backups have no files of ${shownText(named)}`, {
      hint: `they have those of ${list}. A node without its files must join the restored cluster as a new one`,
    });
  }
  const own = nodes.find(isThisHost);
  if (own !== undefined) return own;
  const [only = ''] = nodes;
  const isOneOfSeveral = members.length > 1 && members.map(nodeName).includes(only);
  if (nodes.length === 1 && !isOneOfSeveral) return only;
  throw new ToolError('invalid-argument', `the backups have no files of this host, ${host}`, {
    hint,
  });
}

/** @throws ToolError if a file would have to be overwritten; ErrnoException */
export async function requireRoomFor(tree: FileTree, root: string): Promise<void> {
  const conflicts = await conflictsIn(root, tree.entries);
  if (conflicts.length === 0) return;
  const lines = conflicts.slice(0, SHOWN_NAMES).map((path) => `\n  ${shownText(path)}`);
  if (conflicts.length > lines.length) lines.push('\n  ...');
  const message = `nothing was restored, because ${counted(conflicts.length, 'path differs', 'paths differ')} from the backup:${lines.join('')}`;
  const hint = 'move them away, or write the files to a new directory with --files-to DIR';
  throw new ToolError('failed', message, { hint });
}

/**
 * Writes the files. The manifests of static pods come last, because the kubelet starts them at once.
 * @returns a warning if some files could not get their owners
 * @throws ErrnoException
 */
export async function restoreFiles(tree: FileTree, root: string): Promise<string | undefined> {
  const manifests = new Set(tree.files.filter((entry) => isPodManifest(tree, entry)));
  const others = tree.entries.filter((entry) => !manifests.has(entry));
  const disowned = await writeTree(root, [...others, ...manifests]);
  if (disowned.length === 0) return undefined;
  return `${counted(disowned.length, 'file belongs', 'files belong')} to this user now; only root can restore owners`;
}
