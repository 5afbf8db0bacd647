import { isoText } from '../../../base/period.js';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import {
  type AtRestKeys,
  readAtRestConfig,
  type StoredValue,
  tryAtRestKeys,
} from '../../nodes/at-rest-keys.js';
import { layoutIn } from '../../nodes/needs/layout.js';
import {
  embeddedApiServer,
  type NodeNeeds,
  needsOf,
  programNamed,
} from '../../nodes/needs/node-needs.js';
import { tokenFaults } from '../../nodes/rancher-token.js';
import { copiedNode, isEncryptionConfig, isInManifestDirectory } from '../../pods/copied-node.js';
import { type NodeFiles, type StorageSettings, storageSettingsOf } from '../../pods/node-layout.js';
import type { BackupStore } from '../../stores/store.js';
import { readArchive } from '../included/archive.js';
import { type Archive, archivesIn, nodesOf } from '../included/archive-name.js';
import type { Inventory } from '../inventory.js';
import type { Manifest } from '../manifest.js';
import type { Chain } from '../segments/chain.js';
import { Ancestry } from '../timelines/ancestry.js';
import { clustersOf } from '../timelines/clusters.js';
import { earlierTimelines, timelineWith } from '../timelines.js';
import { asProblem } from './check-problem.js';

/** A state of a store, whose files are wanted. */
export interface StoredState {
  readonly store: BackupStore;
  readonly inventory: Inventory;
  /** The backup that has the state. */
  readonly manifest: Manifest;
  readonly revision: number;
  /** An idle cluster keeps its revision while files change. Default: the last such change. */
  readonly untilMillis?: number | undefined;
}

/** The files that a node had at a state. */
export interface FilesOfNode {
  readonly archive: Archive;
  readonly tree: FileTree;
  /** False if some files are in no archive, because they could not be read. */
  readonly isComplete: boolean;
  /** What they need. Undefined if they are not those of a control plane. */
  readonly node: NodeNeeds | undefined;
  readonly atRest: AtRestKeys;
  /** Why k3s or RKE2 does not accept the state with these files. */
  readonly tokenFaults: readonly string[];
  readonly warnings: readonly string[];
}

/** Returns the archives of a backup, with the one that its manifest names even if that is lost. */
export function archivesOf(
  { files }: Inventory,
  chains: readonly Pick<Chain, 'manifest'>[],
): Archive[] {
  const backups = new Set(chains.map(({ manifest }) => manifest.name));
  const names = new Set([
    ...archivesIn(files).flatMap(({ file, backup }) => (backups.has(backup) ? file : [])),
    ...chains.flatMap(({ manifest }) => manifest.included_files ?? []),
  ]);
  return archivesIn([...names].map((name) => ({ name })));
}

/** Chooses and reads the included files that belong to a state. */
export class StoredFiles {
  /** The archives of the state's own backup. */
  readonly own: readonly Archive[];
  readonly #state: StoredState;
  readonly #keys: DecryptionKeys | undefined;
  /**
   * Each node may make backups of its own, and one that is made by hand has no files. So the other
   * backups count too: those of the timeline, and those from before a restore of the cluster.
   */
  readonly #ofTimeline: readonly Archive[];
  readonly #beforeRestore: readonly Archive[];

  constructor(state: StoredState, keys: DecryptionKeys | undefined) {
    const { inventory, manifest } = state;
    const timeline = timelineWith(inventory.timelines, state);
    const isOwn = (chain: Chain): boolean => chain.manifest.name === manifest.name;
    const cluster = new Set(clustersOf(inventory.chains).find((chains) => chains.some(isOwn)));
    const earlier = earlierTimelines(inventory.timelines, timeline).flatMap(({ chains }) =>
      chains.filter((chain) => cluster.has(chain)),
    );
    this.#state = state;
    this.#keys = keys;
    this.#ofTimeline = archivesOf(inventory, timeline.chains);
    this.#beforeRestore = archivesOf(inventory, earlier).sort((a, b) => a.millis - b.millis);
    this.own = this.#ofTimeline.filter(({ backup }) => backup === manifest.name);
  }

  /** The nodes that have files. The one that is closest to the state comes last. */
  get nodes(): string[] {
    return nodesOf([...this.#beforeRestore, ...this.#ofTimeline, ...this.own]);
  }

  /**
   * Returns the last files that a node has stored up to the state. They are read only at intervals,
   * so a new at-rest key or token may be in the next archive, which is then taken instead.
   * @param samples objects of the state
   * @param purpose a restore also falls back to the previous archive, and to other backups. A drill
   *   does not, because that would hide a fault
   * @throws BackupDamage, BackupKeyError, StoreError
   */
  async of(
    node: string,
    samples: readonly StoredValue[],
    purpose: 'restore' | 'drill',
  ): Promise<FilesOfNode> {
    const history = [...this.#beforeRestore, ...this.#ofTimeline].filter((at) => at.node === node);
    const { current, doubt } = await this.#currentIn(history);
    const at = history.indexOf(current);
    const [next, previous] = [history[at + 1], history[at - 1]];
    const hidesFault = this.own.includes(current) && next?.backup !== current.backup;
    const others = purpose === 'restore' ? [next, previous] : [hidesFault ? undefined : next];

    const first = await this.#read(current, history, samples).catch(asProblem);
    const problem = first instanceof Error ? first.message : lackOf(first);
    for (const other of problem === undefined ? [] : others) {
      const files = other && (await this.#read(other, history, samples).catch(asProblem));
      if (files === undefined || files instanceof Error || files.atRest.failures.length > 0)
        continue;
      if (!(first instanceof Error) && lackOf(files) !== undefined) continue;
      const warning = `the files of ${isoText(files.archive.millis)} are used, because those of ${isoText(current.millis)} do not fit: ${problem}`;
      return { ...files, warnings: [warning, ...files.warnings] };
    }
    if (first instanceof Error) throw first;
    return doubt === undefined ? first : { ...first, warnings: [doubt, ...first.warnings] };
  }

  /** Returns the last archive up to the state, or else the closest one, with a warning. */
  async #currentIn(history: readonly Archive[]): Promise<{ current: Archive; doubt?: string }> {
    const { revision, untilMillis = Number.POSITIVE_INFINITY } = this.#state;
    const firstOwn = history.find((archive) => this.own.includes(archive));
    const isReached = (archive: Archive): boolean => {
      if (this.#beforeRestore.includes(archive)) return false;
      if (archive.revision !== revision) return archive.revision < revision;
      if (archive === firstOwn) return true;
      const isOfOtherBackup = firstOwn !== undefined && archive.backup !== firstOwn.backup;
      return archive.millis <= untilMillis && !isOfOtherBackup;
    };
    const reached = history.findLast(isReached) ?? (await this.#inherited(history));
    if (reached !== undefined) return { current: reached };
    const current =
      history.find((each) => this.#ofTimeline.includes(each)) ?? (history.at(-1) as Archive);
    const doubt = `${current.node} has no files that are known to be of this state; those of ${isoText(current.millis)} are used`;
    return { current, doubt };
  }

  /** Returns the last archive up to the state that the cluster was restored to, if that is known. */
  async #inherited(history: readonly Archive[]): Promise<Archive | undefined> {
    if (!history.some((archive) => this.#beforeRestore.includes(archive))) return undefined;
    const { store, inventory } = this.#state;
    const ancestry = new Ancestry(inventory.timelines, { store, keys: this.#keys });
    let { revision } = this.#state;
    let { branch } = await ancestry.originOf(timelineWith(inventory.timelines, this.#state));
    for (; branch !== undefined; { branch } = await ancestry.originOf(branch.parent)) {
      revision = Math.min(revision, branch.revision);
      const backups = branch.parent.chains.map(({ manifest }) => manifest.name);
      const found = history.findLast(
        (each) => backups.includes(each.backup) && each.revision <= revision,
      );
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** Reads an archive. If it is incomplete, the last complete one supplies what it lacks. */
  async #read(
    archive: Archive,
    history: readonly Archive[],
    samples: readonly StoredValue[],
  ): Promise<FilesOfNode> {
    const { store } = this.#state;
    const tree = await readArchive(store, archive, this.#keys);
    // A backup with only `--include` says nothing about the control plane of the earlier ones.
    const earlier = history.slice(0, history.indexOf(archive)).filter((each) => each.isComplete);
    const controlPlane = earlier.findLast((each) => each.isControlPlane);
    const isWhole = archive.isComplete && (archive.isControlPlane || controlPlane === undefined);
    const base = isWhole ? undefined : (controlPlane ?? earlier.at(-1));
    const warnings: string[] = [];
    let { isComplete } = archive;
    if (base !== undefined) {
      const older = await readArchive(store, base, this.#keys).catch(asProblem);
      const lack = `the files of ${isoText(archive.millis)} are incomplete`;
      if (older instanceof Error) {
        warnings.push(`${lack}, and the earlier ones cannot be read: ${older.message}`);
      } else {
        // While all pods of the control plane were there, any other one was removed on purpose.
        const hasAllPods = archive.pods > 0 && archive.pods >= base.pods;
        for (const entry of older.entries)
          if (!hasAllPods || !isInManifestDirectory(entry.path)) tree.add(entry);
        warnings.push(`${lack}; the rest is as of ${isoText(base.millis)}`);
      }
      isComplete = !(older instanceof Error);
    }
    return examineFiles({ archive, tree, isComplete, warnings }, samples);
  }
}

/** Finds what the files of a node need, and tries their at-rest keys on some objects. */
export async function examineFiles(
  files: Omit<FilesOfNode, 'node' | 'atRest' | 'tokenFaults'>,
  samples: readonly StoredValue[],
): Promise<FilesOfNode> {
  const { archive, tree } = files;
  const layout = layoutIn(tree);
  const node = layout && (await needsOf(tree, layout, archive.node));
  const atRest = await tryKeysOn(copiedNode(tree), storageSettingsAmong(tree, node), samples);
  return { ...files, node, atRest, tokenFaults: node ? tokenFaults(tree, node, samples) : [] };
}

/**
 * Returns the settings of the API server. If they or the configuration that they name are not among
 * the files, as with k3s, returns settings for each EncryptionConfiguration that is.
 */
export function storageSettingsAmong(
  tree: FileTree,
  node: NodeNeeds | undefined,
): StorageSettings[] {
  const server = node && (programNamed(node, 'kube-apiserver') ?? embeddedApiServer(node));
  const own = server && storageSettingsOf(server.source, server);
  const isKnown = server?.hasAllSettings && server.values.has('etcd-servers');
  if (own !== undefined && (own.config === undefined ? isKnown : tree.has(own.config)))
    return [own];
  return tree.files
    .filter(isEncryptionConfig)
    .map(({ path }) => ({ source: path, config: path, prefix: own?.prefix }));
}

/** Reads objects as the API server of a node would, with any one of some settings. */
export async function tryKeysOn(
  node: NodeFiles,
  settings: readonly StorageSettings[],
  samples: readonly StoredValue[],
): Promise<AtRestKeys> {
  const configs = await Promise.all(settings.map((each) => readAtRestConfig(node, each)));
  return tryAtRestKeys(samples, configs);
}

function lackOf({
  atRest: { failures, unconfigured },
  tokenFaults,
}: FilesOfNode): string | undefined {
  return failures[0] ?? tokenFaults[0] ?? (unconfigured[0] && `they lack ${unconfigured[0]}`);
}
