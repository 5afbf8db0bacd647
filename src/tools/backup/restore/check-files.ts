import { isoText } from '../../../base/period.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { shownText } from '../../../base/shown-key.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import {
  type AtRestConfig,
  type AtRestKeys,
  isEncrypted,
  type StoredValue,
  tryAtRestKeys,
  untriedKeyNotes,
} from '../../nodes/at-rest-keys.js';
import { expiryText } from '../../nodes/certificate-dates.js';
import { type Readiness, readinessOf, wouldStart } from '../../nodes/readiness.js';
import { readArchive } from '../included/archive.js';
import { nodeName, nodesOf } from '../included/archive-name.js';
import { hasKubernetesData, objectSamples } from '../kubernetes-data.js';
import type { BackupTarget } from '../stores/backup-location.js';
import { asProblem, stateOf } from './check-problem.js';
import { KnownMembers } from './known-members.js';
import {
  archivesOf,
  examineFiles,
  type FilesOfNode,
  StoredFiles,
  storageSettingsAmong,
} from './stored-files.js';

/* The part of `backup verify` that concerns included files, and whether nodes would start with them. */

const UNREAD_FILES = 'some could not be read for any backup';
const NO_FILES =
  'the backup has no files of a control-plane node, such as its certificates and keys, or the token of k3s; back up with --include-control-plane';

export interface FileCheckOptions {
  readonly keys?: DecryptionKeys | undefined;
  /** A drill tries this EncryptionConfiguration instead of the included ones. */
  readonly atRestConfig?: AtRestConfig | undefined;
  /** Returns one to try if none is given or included. */
  readonly fallbackConfig?: (() => Promise<AtRestConfig>) | undefined;
  /** Gets what a sound backup cannot restore by itself. That is the operator's choice, not a fault. */
  readonly onLimitation?: ((note: string) => void) | undefined;
}

/** What a drill has found out about the start of a node. */
interface NodeStart extends Readiness, Pick<DrilledState, 'keys' | 'millis'> {
  readonly fileCount: number;
  /** Says which encrypted values could not be tried. */
  readonly untriedKeys: readonly string[];
}

export type FileCheck = { readonly name: string; readonly node?: string | undefined } & (
  | ({ readonly part: 'files'; readonly start?: NodeStart } & (
      | { readonly state: 'sound'; readonly count: number; readonly time: string }
      | ReturnType<typeof stateOf>
    ))
  | ({ readonly part: 'at_rest' } & (
      | { readonly state: 'sound'; readonly keys: readonly string[] }
      | ReturnType<typeof stateOf>
    ))
);

/** What a drill has found in the state that it restored. */
export interface DrilledState {
  readonly revision: number;
  readonly keys: number;
  /** When the cluster had that state. */
  readonly millis: number;
  readonly isKubernetes: boolean;
  readonly samples: readonly StoredValue[];
  readonly members: readonly string[];
}

export async function drilledState(
  snapshot: string,
  state: Pick<DrilledState, 'revision' | 'keys' | 'millis'>,
): Promise<DrilledState> {
  const samples = await objectSamples(nodeFs, snapshot);
  const isKubernetes = samples.some(isEncrypted) || (await hasKubernetesData(nodeFs, snapshot));
  return { ...state, isKubernetes, samples, members: (await KnownMembers.of(snapshot)).names };
}

/** Reads all archives of a backup. Yields each that fails, and the last one of each node. */
export async function* checkArchives(
  { store, name, manifest, inventory }: BackupTarget,
  { keys }: FileCheckOptions,
): AsyncGenerator<FileCheck> {
  if (inventory === undefined || manifest === undefined || manifest instanceof Error) return;
  const archives = archivesOf(inventory, [{ manifest }]);
  for (const archive of archives) {
    const { node, millis } = archive;
    const tree = await readArchive(store, archive, keys).catch(asProblem);
    if (tree instanceof Error) {
      yield { name, node, part: 'files', ...stateOf(tree) };
    } else if (archive === archives.findLast((each) => each.node === node)) {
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

/**
 * Judges what a restore of a drilled state would bring back to each node: its files, its
 * certificates and its at-rest keys.
 * @param isLatest whether no later backup is checked. What an earlier one lacks cannot be added any
 *   more, and its certificates expire in due course, so that is noted without failing the drill
 */
export async function* checkNodes(
  target: BackupTarget,
  drilled: DrilledState,
  isLatest: boolean,
  options: FileCheckOptions,
): AsyncGenerator<FileCheck> {
  const { name } = target;
  const { samples, isKubernetes } = drilled;
  const stored = storedFilesOf(target, drilled, options);
  if (!isKubernetes && !stored?.own.some(({ isControlPlane }) => isControlPlane)) return;
  const nodes = stored === undefined ? [] : currentNodes(stored, drilled.members);
  const included: FilesOfNode[] = [];
  for (const node of nodes) {
    const files = await stored?.of(node, samples, 'drill').catch(asProblem);
    if (files instanceof Error) yield { name, node, part: 'files', ...stateOf(files) };
    if (files === undefined || files instanceof Error) continue;
    if (files.isComplete) included.push(files);
    const check = startOf(name, files, drilled);
    if (isLatest || !files.isComplete) yield* check ? [check] : [];
    else if (check?.state === 'damaged')
      options.onLimitation?.(`${node} would not start from ${name}: ${check.problem}`);
  }
  if (!isKubernetes) {
    // An API server may refuse its configuration before it has stored anything.
    for (const { atRest, archive } of included) {
      for (const doubt of atRest.doubts) options.onLimitation?.(doubt);
      yield* resultOf(atRest, name, archive.node);
    }
    return;
  }
  if (included.length < nodes.length) return;

  const hasConfig = included.some(({ atRest }) => atRest.unconfigured.length === 0);
  const needsFallback = !hasConfig && samples.some(isEncrypted);
  const config =
    options.atRestConfig ?? (needsFallback ? await options.fallbackConfig?.() : undefined);
  const [{ prefix } = { prefix: undefined }] = included.flatMap(({ tree, node }) =>
    storageSettingsAmong(tree, node),
  );
  const given = config && tryAtRestKeys(samples, [{ ...config, prefix }]);
  const ofGiven = given ? untriedKeyNotes(given) : [];
  for (const note of [...limitations(name, drilled, stored, included), ...ofGiven])
    options.onLimitation?.(note);
  if (given !== undefined) yield* resultOf(given, name);
  else for (const { atRest, archive } of included) yield* resultOf(atRest, name, archive.node);
}

/**
 * Like {@link checkNodes}, for the complete files that this node has just stored with a new backup.
 * @param own undefined if the backup includes no files
 */
export async function checkNewFiles(
  name: string,
  own: Pick<FilesOfNode, 'archive' | 'tree'> | undefined,
  drilled: DrilledState,
  onLimitation: (note: string) => void,
): Promise<FileCheck[]> {
  const { samples, isKubernetes } = drilled;
  if (!isKubernetes && !own?.archive.isControlPlane) return [];
  if (own === undefined) {
    for (const note of [...untriedKeyNotes(tryAtRestKeys(samples, [])), NO_FILES])
      onLimitation(note);
    return [];
  }
  const files = await examineFiles({ ...own, isComplete: true, warnings: [] }, samples);
  const start = startOf(name, files, drilled);
  for (const note of untriedKeyNotes(files.atRest)) onLimitation(note);
  return [...(start ? [start] : []), ...resultOf(files.atRest, name, own.archive.node)];
}

/** Returns undefined for complete files that are not those of a control plane. */
function startOf(
  name: string,
  files: FilesOfNode,
  { keys, millis }: DrilledState,
): FileCheck | undefined {
  const { archive, tree, node, atRest, isComplete } = files;
  const subject = { name, node: archive.node, part: 'files' } as const;
  if (node === undefined)
    return isComplete ? undefined : { ...subject, state: 'damaged', problem: UNREAD_FILES };
  const readiness = readinessOf(tree, node, nodeClock.wallMillis());
  const failures = [
    ...readiness.failures,
    ...files.tokenFaults,
    ...(isComplete ? [] : [UNREAD_FILES]),
  ];
  const fileCount = tree.files.length;
  const start = {
    ...readiness,
    failures,
    keys,
    millis,
    fileCount,
    untriedKeys: untriedKeyNotes(atRest),
  };
  if (wouldStart(start))
    return { ...subject, start, state: 'sound', count: fileCount, time: isoText(archive.millis) };
  const expired = start.expired.filter(({ isFatal }) => isFatal).map(expiryText);
  return {
    ...subject,
    start,
    state: 'damaged',
    problem: shownText([...failures, ...expired].join('; ')),
  };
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
    yield NO_FILES;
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
