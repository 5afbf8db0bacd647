import { isoText } from '../../../base/period.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import { readArchive } from '../included/archive.js';
import { nodeName, nodesOf } from '../included/archive-name.js';
import {
  type AtRestConfig,
  type AtRestKeys,
  tryAtRestKeys,
  untriedKeyNotes,
} from '../included/at-rest-keys.js';
import { encryptedSamples, hasKubernetesData, type StoredValue } from '../kubernetes-data.js';
import type { BackupTarget } from '../stores/backup-location.js';
import { asProblem, stateOf } from './check-problem.js';
import { KnownMembers } from './known-members.js';
import { archivesOf, type FilesOfNode, StoredFiles } from './stored-files.js';

/* The part of `backup verify` that concerns included files, and the at-rest keys in them. */

export interface FileCheckOptions {
  readonly keys?: DecryptionKeys | undefined;
  /** A drill tries this EncryptionConfiguration instead of the included ones. */
  readonly atRestConfig?: AtRestConfig | undefined;
  /** Returns one to try if none is given or included. */
  readonly fallbackConfig?: (() => Promise<AtRestConfig>) | undefined;
  readonly onNotice?: ((line: string) => void) | undefined;
  /** Gets what a sound backup cannot restore by itself. That is the operator's choice, not a fault. */
  readonly onLimitation?: ((note: string) => void) | undefined;
}

export type FileCheck = { readonly name: string; readonly node?: string | undefined } & (
  | {
      readonly part: 'files';
      readonly state: 'sound';
      readonly count: number;
      readonly time: string;
    }
  | { readonly part: 'at_rest'; readonly state: 'sound'; readonly keys: readonly string[] }
  | ({ readonly part: 'files' | 'at_rest' } & ReturnType<typeof stateOf>)
);

/** What a drill has found in the state that it restored. */
export interface DrilledState {
  readonly revision: number;
  readonly isKubernetes: boolean;
  readonly samples: readonly StoredValue[];
  readonly members: readonly string[];
}

export async function drilledState(snapshot: string, revision: number): Promise<DrilledState> {
  const samples = await encryptedSamples(nodeFs, snapshot);
  const isKubernetes = samples.length > 0 || (await hasKubernetesData(nodeFs, snapshot));
  return { revision, isKubernetes, samples, members: (await KnownMembers.of(snapshot)).names };
}

/** Reads all archives of a backup. Yields each that fails, and the last one of each node. */
export async function* checkArchives(
  { store, name, manifest, inventory }: BackupTarget,
  { keys, onNotice }: FileCheckOptions,
): AsyncGenerator<FileCheck> {
  if (inventory === undefined || manifest === undefined || manifest instanceof Error) return;
  const archives = archivesOf(inventory, [{ manifest }]);
  for (const archive of archives) {
    const { node, millis, isComplete } = archive;
    const tree = await readArchive(store, archive, keys).catch(asProblem);
    if (tree instanceof Error) {
      yield { name, node, part: 'files', ...stateOf(tree) };
    } else if (archive === archives.findLast((each) => each.node === node)) {
      if (!isComplete) onNotice?.(`Warning: ${name} lacks files of ${node} that could not be read`);
      yield {
        name,
        node,
        part: 'files',
        state: 'sound',
        count: tree.files.length,
        time: isoText(millis),
      };
    }
  }
}

/** Decrypts values of a drilled state with the keys that a restore of each node would bring back. */
export async function* checkAtRestKeys(
  target: BackupTarget,
  drilled: DrilledState,
  options: FileCheckOptions,
): AsyncGenerator<FileCheck> {
  if (!drilled.isKubernetes) return;
  const { name } = target;
  const { samples } = drilled;
  const stored = storedFilesOf(target, drilled, options);
  const nodes = stored === undefined ? [] : currentNodes(stored, drilled.members);
  const included: FilesOfNode[] = [];
  for (const node of nodes) {
    const files = await stored?.of(node, samples, 'drill').catch(asProblem);
    if (files instanceof Error) yield { name, node, part: 'files', ...stateOf(files) };
    else if (files?.isComplete === false)
      yield {
        name,
        node,
        part: 'files',
        state: 'damaged',
        problem: 'some could not be read for any backup',
      };
    else if (files !== undefined) included.push(files);
  }
  if (included.length < nodes.length) return;
  for (const note of limitations(name, drilled, stored, included)) options.onLimitation?.(note);

  const hasConfig = included.some(({ atRest }) => atRest.unconfigured.length === 0);
  const needsFallback = !hasConfig && samples.length > 0;
  const config =
    options.atRestConfig ?? (needsFallback ? await options.fallbackConfig?.() : undefined);
  if (config !== undefined) yield* resultOf(tryAtRestKeys(samples, [config]), name);
  else for (const { atRest, archive } of included) yield* resultOf(atRest, name, archive.node);
}

/** Returns the nodes that a restore of the whole cluster needs. Retired ones may have stale keys. */
function currentNodes({ nodes, own }: StoredFiles, members: readonly string[]): string[] {
  // k3s and RKE2 name a member after its host, with a random ending.
  const hosts = members.map(nodeName).flatMap((name) => [name, name.replace(/-[0-9a-f]{8}$/, '')]);
  const current = nodes.filter((node) => hosts.includes(node) || nodesOf(own).includes(node));
  return current.length > 0 ? current : nodes.slice(-1);
}

function storedFilesOf(
  { store, manifest, inventory }: BackupTarget,
  { revision }: DrilledState,
  { keys }: FileCheckOptions,
): StoredFiles | undefined {
  if (inventory === undefined || manifest === undefined || manifest instanceof Error)
    return undefined;
  return new StoredFiles({ store, inventory, manifest, revision }, keys);
}

function resultOf({ proven, failures }: AtRestKeys, name: string, node?: string): FileCheck[] {
  const subject = { name, node, part: 'at_rest' } as const;
  if (failures.length > 0) return [{ ...subject, state: 'damaged', problem: failures.join('; ') }];
  return proven.length === 0 ? [] : [{ ...subject, state: 'sound', keys: proven }];
}

function* limitations(
  name: string,
  { samples, members }: DrilledState,
  stored: StoredFiles | undefined,
  included: readonly FilesOfNode[],
): Generator<string> {
  if (stored === undefined || included.length === 0) {
    yield* untriedKeyNotes(tryAtRestKeys(samples, []));
    yield 'the backup has no files of a control-plane node, such as its certificates and keys, or the token of k3s; back up with --include-control-plane';
    return;
  }
  for (const { archive, atRest } of included) {
    yield* untriedKeyNotes(atRest);
    if (stored.own.length === 0)
      yield `${name} includes no files; a restore takes those of ${archive.backup}`;
  }
  // Nodes are named after their members only where manifests have those names.
  const lacking = members.map(nodeName).filter((member) => !stored.nodes.includes(member));
  if (lacking.length > 0 && lacking.length < members.length)
    yield `the store has no files of ${lacking.join(', ')}; run the backup on each control-plane node`;
}
