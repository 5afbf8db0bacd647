import { posix } from 'node:path';
import type { FileTree } from '../../base/platform/files/file-tree.js';
import { programOfManifest } from './needs/layout.js';
import type { NodeNeeds } from './needs/node-needs.js';

/* A full disk or a crash can leave a file without content. Such a file is as good as lost. */

/** No program may name the key of an authority, but nothing can replace it. */
export const AUTHORITY_KEY = /ca(\.key|-key\.pem)$/;
/** Other needed files, such as those with variables, may be empty on purpose. */
const NEVER_EMPTY =
  /\.(crt|key|pem|pub)$|\/kubernetes\/[\w-]+\.conf$|\/kubelet\/config\.yaml$|\/server\/token$/;

/** Returns the paths of the empty files whose content the control plane needs. */
export function emptiedFiles(tree: FileTree, { needs, layout }: NodeNeeds): string[] {
  const needed = needs.filter(({ path, lack }) => lack === 'fatal' && NEVER_EMPTY.test(path));
  const entries = new Set(needed.map(({ path }) => tree.find(path)));
  const manifests = layout.kind === 'pods' ? tree.find(layout.manifests)?.path : undefined;
  const isManifest = (path: string): boolean =>
    posix.dirname(path) === manifests && programOfManifest(path) !== undefined;
  return tree.files
    .filter(({ kind, content }) => kind === 'file' && content.length === 0)
    .filter(
      (entry) => entries.has(entry) || AUTHORITY_KEY.test(entry.path) || isManifest(entry.path),
    )
    .map(({ path }) => path);
}
