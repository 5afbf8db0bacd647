import { basename, dirname } from 'node:path';
import { TextError } from '../../base/decode-text.js';
import type { FileTree, TreeEntry } from '../../base/platform/files/file-tree.js';
import { ToolError } from '../../base/tool-error.js';
import { parseConfig } from './config-text.js';
import { API_SERVERS, encryptionFileIn, type NodeFiles } from './node-layout.js';

/* Finds the way in a copy of a node's files, such as the one that a backup includes. */

/** Matches the directory that the kubelet watches, but not kubeadm's copies from before an upgrade. */
const MANIFEST_DIRECTORY = /^(pod-)?manifests$/;
const POD = /^kind: *["']?Pod\b|"kind": *"Pod"/m;
const ENCRYPTION_CONFIG = /\bkind"?: *["']?EncryptionConfig/;

/** Its `read` throws ToolError. */
export function copiedNode(tree: FileTree): NodeFiles {
  return {
    isFile: (path) => tree.find(path)?.kind === 'file',
    isDirectory: (path) => tree.find(path)?.kind === 'directory',
    async read(path) {
      const entry = tree.find(path);
      if (entry?.kind !== 'file') throw new ToolError('failed', `${path} is not included`);
      try {
        return parseConfig(path, entry.content);
      } catch (cause) {
        if (!(cause instanceof TextError)) throw cause;
        throw new ToolError('failed', `${path}: ${cause.message}`, { cause });
      }
    },
  };
}

/** Whether a kubelet may start a pod as soon as this entry exists. */
export function isPodManifest(tree: FileTree, { path }: TreeEntry): boolean {
  const entry = tree.find(path);
  if (entry?.kind !== 'file') return false;
  return isInManifestDirectory(path) || POD.test(entry.content.toString());
}

export function isEncryptionConfig({ content }: TreeEntry): boolean {
  return ENCRYPTION_CONFIG.test(content.toString());
}

/**
 * Returns the EncryptionConfiguration that the API server's manifest names. If none is named, as
 * with k3s, returns all files of that kind.
 */
export async function encryptionFilesIn(tree: FileTree): Promise<string[]> {
  const node = copiedNode(tree);
  for (const { path } of tree.files) {
    if (!API_SERVERS.includes(basename(path)) || !isInManifestDirectory(path)) continue;
    const named = await encryptionFileIn(node, path).catch((error: unknown) => {
      // A manifest that cannot be parsed names nothing.
      if (!(error instanceof ToolError)) throw error;
    });
    if (named && node.isFile(named)) return [named];
  }
  return tree.files.filter(isEncryptionConfig).map(({ path }) => path);
}

function isInManifestDirectory(path: string): boolean {
  return MANIFEST_DIRECTORY.test(basename(dirname(path)));
}
