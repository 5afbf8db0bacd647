import { hostname } from 'node:os';
import { join, posix } from 'node:path';
import { counted } from '../../../base/counted.js';
import { type TreeEntry, treePath } from '../../../base/platform/files/file-tree.js';
import { isPresent } from '../../../base/platform/files/path-kinds.js';
import { conflictsIn, writeTree } from '../../../base/platform/files/write-tree.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { isPlaceholder } from '../../nodes/needs/need.js';
import { BACKUP_PROGRAM } from '../../nodes/needs/services.js';
import { isPodManifest } from '../../pods/copied-node.js';
import { nodeName } from '../included/archive-name.js';
import type { FilesOfNode, StoredFiles } from './stored-files.js';

/* Puts the included files of a node back, for `--with-files` and `--files-to`. */

const SHOWN_NAMES = 10;
/** The units that packages install, and the link that may lead to them. */
const PACKAGED = /\/lib\/systemd\/|^\/lib$/;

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
export async function requireRoomFor(files: FilesOfNode, root: string): Promise<void> {
  const entries = files.tree.entries.filter((entry) => !yields(files, entry));
  const conflicts = await conflictsIn(root, entries);
  if (conflicts.length === 0) return;
  const lines = conflicts.slice(0, SHOWN_NAMES).map((path) => `\n  ${shownText(path)}`);
  if (conflicts.length > lines.length) lines.push('\n  ...');
  const message = `nothing was restored, because ${counted(conflicts.length, 'path differs', 'paths differ')} from the backup:${lines.join('')}`;
  const hint = 'move them away, or write the files to a new directory with --files-to DIR';
  throw new ToolError('failed', message, { hint });
}

/**
 * Whether a different file of the machine stays, and the restore goes on. A package's unit belongs to
 * the installed program, and the settings of the backup may have a newer key or password.
 */
function yields({ node }: FilesOfNode, { path, kind }: TreeEntry): boolean {
  const readers = node?.needs.filter((need) => treePath(need.path) === path) ?? [];
  const isOfBackup =
    readers.length > 0 && readers.every(({ neededBy }) => neededBy === BACKUP_PROGRAM);
  return kind !== 'directory' && (isOfBackup || PACKAGED.test(path));
}

/**
 * Writes the files. The manifests of static pods come last, because the kubelet starts them at once.
 * @returns warnings
 * @throws ErrnoException
 */
export async function restoreFiles(files: FilesOfNode, root: string): Promise<string[]> {
  const { tree } = files;
  const kept = await conflictsIn(
    root,
    tree.files.filter((entry) => yields(files, entry)),
  );
  const manifests = new Set(tree.files.filter((entry) => isPodManifest(tree, entry)));
  const others = tree.entries.filter(
    (entry) => !manifests.has(entry) && !kept.includes(join(root, entry.path)),
  );
  const disowned = await writeTree(root, others);
  await writeTree(root, placeholdersOf(files, root));
  disowned.push(...(await writeTree(root, [...manifests])));
  return [
    ...kept.map((path) => `${shownText(path)} differs from the backup, and stays as it is`),
    ...(disowned.length === 0
      ? []
      : [
          `${counted(disowned.length, 'file belongs', 'files belong')} to this user now; only root can restore owners`,
        ]),
  ];
}

/** Returns the missing volumes that a pod needs although their content is not backed up, with their directories. */
function placeholdersOf({ node }: FilesOfNode, root: string): TreeEntry[] {
  const empty = {
    content: Buffer.alloc(0),
    uid: 0,
    gid: 0,
    modifiedMillis: nodeClock.wallMillis(),
  };
  const entriesTo = (path: string, kind: TreeEntry['kind']): TreeEntry[] =>
    path === '/' || isPresent(join(root, path))
      ? []
      : [
          ...entriesTo(posix.dirname(path), 'directory'),
          { ...empty, path, kind, mode: kind === 'file' ? 0o600 : 0o755 },
        ];
  return (node?.needs.filter(isPlaceholder) ?? []).flatMap(({ path, extent }) =>
    entriesTo(treePath(path), extent === 'empty-file' ? 'file' : 'directory'),
  );
}
