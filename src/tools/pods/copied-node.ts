import { basename, dirname } from 'node:path';
import type { FileTree, TreeEntry } from '../../base/platform/files/file-tree.js';
import { ToolError } from '../../base/tool-error.js';
import { ConfigText } from './config-text.js';
import type { NodeFiles } from './node-layout.js';

/* Finds the way in a copy of a node's files, such as the one that a backup includes. */

/** Matches the directory that the kubelet watches, but not kubeadm's copies from before an upgrade. */
const MANIFEST_DIRECTORY = /^(pod-)?manifests$/;
const POD = /^kind: *["']?Pod\b|"kind": *"Pod"/m;
const ENCRYPTION_CONFIG = /\bkind"?: *["']?EncryptionConfig/;

/** A backup asks for the same files in each round of its search, and parsing them takes longest. */
const parsed = new WeakMap<TreeEntry, ConfigText>();

/** Its `open` and `read` throw ToolError. */
export function copiedNode(tree: FileTree): NodeFiles {
  return {
    isFile: (path) => tree.find(path)?.kind === 'file',
    isDirectory: (path) => tree.find(path)?.kind === 'directory',
    open: async (path) => configIn(tree, path),
    read: async (path) => configIn(tree, path).content,
  };
}

/**
 * Reads a YAML file.
 * @throws ToolError
 */
export function configIn(tree: FileTree, path: string): ConfigText {
  const entry = tree.find(path);
  if (entry?.kind !== 'file') throw new ToolError('failed', `${path} is not included`);
  const config = parsed.get(entry) ?? new ConfigText(path, entry.content);
  parsed.set(entry, config);
  return config;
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

export function isInManifestDirectory(path: string): boolean {
  return MANIFEST_DIRECTORY.test(basename(dirname(path)));
}
