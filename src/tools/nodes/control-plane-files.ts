import { hostname } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isDirectory, isFile } from '../../base/platform/files/path-kinds.js';
import { contentOf, type TreeLimits, TreeReader } from '../../base/platform/files/read-tree.js';
import { shellWord } from '../../base/shell-word.js';
import { distributionOf, manifestsIn } from '../pods/node-layout.js';
import { unitTreeOf } from '../pods/systemd/unit-search.js';
import { emptiedFiles } from './emptied-files.js';
import { type Layout, podLayout, rancherLayout } from './needs/layout.js';
import { isLeftOutEntry } from './needs/left-out.js';
import { CONTROL_PLANE, isPlaceholder, type Need } from './needs/need.js';
import { type NodeNeeds, needsOf, programNamed, usedServices } from './needs/node-needs.js';
import { candidateUnitFiles } from './needs/services.js';

/* Reads from this machine the files without which a restored etcd is no control plane. */

/** A volume may hold anything, and must leave room for what the other programs need. */
const VOLUME_LIMITS: TreeLimits = { maxBytes: 4 * 1024 * 1024, maxEntries: 500 };
const UNIT_LIMITS: TreeLimits = { maxBytes: 8 * 1024 * 1024, maxEntries: 2000 };
const EXECUTE_BITS = 0o111;
const ELF_MAGIC = Buffer.from('\x7fELF', 'latin1');

export interface ControlPlane {
  /** Undefined if the path is not that of a control plane. */
  readonly node: NodeNeeds | undefined;
  /** The name of the node's member, if its manifest has one. */
  readonly member?: string | undefined;
  /** How many of the essential pods the node has. */
  readonly pods: number;
  /** What is left out although a program may need it, with the flag that adds it. */
  readonly warnings: readonly string[];
}

/**
 * Adds what the programs of the node need. What an essential one lacks goes into `reader.problems`.
 * @param staticPods the value of `--static-pod`, or kubeadm's directory
 * @param included further paths. They come after the essential files and before all others, so that
 *   nothing less important uses up the limits
 */
export async function addControlPlane(
  reader: TreeReader,
  staticPods: string,
  included: readonly string[] = [],
): Promise<ControlPlane> {
  const addIncluded = async (): Promise<void> => {
    for (const path of included) await reader.add(path, 'required');
  };
  const layout = await layoutAt(reader, staticPods);
  if (layout === undefined)
    return addIncluded().then(() => ({ node: undefined, pods: 0, warnings: [] }));

  const search = new Search(reader, layout, included);
  await search.addUnits(await search.addNeeds(() => false));
  await search.addNeeds(
    ({ isEssential, extent, isPresumed }) => isEssential && extent !== 'volume' && !isPresumed,
  );
  await addIncluded();
  const node = await search.addNeeds(() => true);
  for (const fault of node.faults) reader.problems.add(fault);
  // Without these, a restore takes the last copies that had content.
  for (const path of emptiedFiles(reader.tree, node)) {
    reader.problems.add(`${path} is empty`);
    reader.tree.deleteFile(path);
  }

  const pods = CONTROL_PLANE.flatMap((name) => programNamed(node, name) ?? []).filter(
    ({ unit }) => unit === undefined,
  );
  const member = pods.find(({ name }) => name === 'etcd')?.values.get('name');
  return {
    node,
    // OpenShift takes the name from a variable.
    member: member?.includes('$') ? undefined : member,
    pods: pods.length,
    warnings: [
      ...search.warnings,
      ...node.refusals,
      ...node.secondEtcds.flatMap(({ note, hasLastingData }) => (hasLastingData ? note : [])),
    ],
  };
}

/** Adds the first manifest, so that a wrong path is a problem. */
async function layoutAt(reader: TreeReader, staticPods: string): Promise<Layout | undefined> {
  // The directory may have been moved away or deleted, while the files beside it still change.
  const isOrWasDirectory = (path: string): boolean =>
    isDirectory(path) || (basename(path) === 'manifests' && !isFile(path));
  const node = { isFile, isDirectory: isOrWasDirectory };
  const [first = staticPods] = manifestsIn(node, resolve(staticPods));
  if (distributionOf(first) === 'rancher') return rancherLayout(join(dirname(first), '..', '..'));
  await reader.add(first, 'required');
  // The path may be mistyped, and then the directories around it are none of Kubernetes.
  if (!isFile(first) && basename(dirname(first)) !== 'manifests') return undefined;
  await reader.add(dirname(first), 'if-present', { skips: isLeftOut });
  return podLayout(dirname(first));
}

/** Follows the needs of a node through the files of this machine. */
class Search {
  readonly warnings: string[] = [];
  readonly #reader: TreeReader;
  readonly #layout: Layout;
  readonly #included: readonly string[];
  readonly #tried = new Set<string>();

  constructor(reader: TreeReader, layout: Layout, included: readonly string[]) {
    this.#reader = reader;
    this.#layout = layout;
    this.#included = included.map((path) => resolve(path));
  }

  /** Only its content tells what a unit starts, so all candidates are first read aside. */
  async addUnits(node: NodeNeeds): Promise<void> {
    const { root } = this.#layout;
    if (root === undefined) return;
    const aside = new TreeReader(UNIT_LIMITS);
    for (const path of await candidateUnitFiles(unitTreeOf(nodeFs), root))
      await aside.add(path, 'if-present');
    for (const problem of aside.problems) this.warnings.push(`a unit is not examined: ${problem}`);
    const hasEtcdPod = programNamed(node, 'etcd') !== undefined;
    for (const service of await usedServices(aside.tree, this.#layout, hostname(), hasEtcdPod)) {
      for (const need of service.ownNeeds.filter(({ path }) => aside.tree.has(path)))
        await this.#add({ ...need, neededBy: service.name, isEssential: service.isEssential });
    }
  }

  /** Adds the chosen needs, and those of the added files, until there are no new ones. */
  async addNeeds(isChosen: (need: Need) => boolean): Promise<NodeNeeds> {
    for (;;) {
      const node = await needsOf(this.#reader.tree, this.#layout, hostname());
      const before = this.#reader.tree.size;
      for (const need of node.needs.filter(isChosen)) await this.#add(need);
      if (this.#reader.tree.size === before) return node;
    }
  }

  async #add(need: Need): Promise<void> {
    const { path, neededBy, isEssential, lack, extent, isPresumed } = need;
    const key = [path, extent, isEssential, lack === 'fatal', isPresumed].join('\0');
    if (isPlaceholder(need) || this.#tried.has(key)) return;
    this.#tried.add(key);
    if (extent === 'file' && (!isFile(path) || (await isProgram(path)))) return;
    // What is too large for a configuration may be data, and must not fail every backup.
    const isWhole = isPresumed ? await fitsVolumeLimits(path) : extent === 'all';
    if (isEssential && isWhole) {
      return this.#reader.add(path, lack === 'fatal' ? 'required' : 'if-present', {
        skips: isLeftOut,
      });
    }
    const problems = new Set<string>();
    await this.#reader.add(path, 'if-present', {
      skips: isLeftOut,
      limits: VOLUME_LIMITS,
      problems,
    });
    const [problem] = problems;
    const isWanted = lack !== 'harmless' || isPresumed;
    if (problem === undefined || !isWanted || this.#included.includes(path)) return;
    this.warnings.push(
      `not all files of ${neededBy} are stored: ${problem}. If it needs them, add --include ${shellWord(path)}`,
    );
  }
}

async function fitsVolumeLimits(path: string): Promise<boolean> {
  return ((await nodeFs.stat(path))?.size ?? 0) <= VOLUME_LIMITS.maxBytes;
}

async function isLeftOut(path: string): Promise<boolean> {
  return isLeftOutEntry(path) || isProgram(path);
}

async function isProgram(path: string): Promise<boolean> {
  try {
    const isExecutable =
      isFile(path) && (((await nodeFs.stat(path))?.mode ?? 0) & EXECUTE_BITS) !== 0;
    return isExecutable && ELF_MAGIC.equals(await contentOf(path, 'file', ELF_MAGIC.length - 1));
  } catch (error) {
    // The attempt to copy it reports the same error.
    if (isSystemError(error)) return false;
    throw error;
  }
}
