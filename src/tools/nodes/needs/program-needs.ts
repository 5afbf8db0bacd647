import { posix } from 'node:path';
import { isPlainObject } from '../../../base/plain-value.js';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { ToolError } from '../../../base/tool-error.js';
import { textAt } from '../../decoding/object-fields.js';
import { type ConfigText, MAX_CONFIG_BYTES } from '../../pods/config-text.js';
import { configIn } from '../../pods/copied-node.js';
import { isWithin, pathOnMachine, volumeAt } from '../../pods/volumes.js';
import { YAML_SETTINGS } from './known-settings.js';
import { type Layout, pathOnNode } from './layout.js';
import {
  isDataOrLog,
  isInstalledOrTemporary,
  isLeftOutFile,
  isOfSystem,
  isTemporary,
} from './left-out.js';
import {
  type NamedPath,
  pathsIn,
  settingsInConfig,
  settingsInForce,
  settingsInText,
  withPassedFlags,
} from './named-files.js';
import {
  CONTROL_PLANE,
  lackFor,
  type Need,
  type Program,
  type Setting,
  type Volume,
} from './need.js';

const YAML_NAME = /\.(ya?ml|json)$/;
const UNEXPANDED = /\$[({\w]|%[a-zA-Z]/;
/** k3s and RKE2 write these again at a start, from what etcd has. */
const GENERATED = /\/server\/(tls|cred)\//;
/** The kubelet starts no pod whose volume of such a type is missing. */
const PLACEHOLDERS: Readonly<Record<string, Need['extent']>> = {
  File: 'empty-file',
  Directory: 'empty-directory',
};
/** `known-settings.ts` has all that these programs write, so nothing else is taken for an output. */
const KNOWN_PROGRAMS = [...CONTROL_PLANE, 'kubelet'];
/** The settings that may name a directory of configurations, with the names of those that are read. */
const DROP_INS = new Map([
  ['config-dir', /\.conf$/],
  ['image-credential-provider-config', YAML_NAME],
]);
const ANY_DROP_IN = /\.(ya?ml|conf)$/;
/** These run the programs of Kubernetes, and pass flags on to them. */
const RANCHER_PROGRAMS = ['k3s', 'rke2'];
const DEVICE_TYPES = ['Socket', 'CharDevice', 'BlockDevice'];

/** What one program reads: the files that its settings name, those that these name, and its volumes. */
export class ProgramNeeds {
  readonly needs: Need[] = [];
  /** What could not be followed, so that the program may need more. */
  readonly gaps: string[] = [];
  /** Why it does not start although its files are there. */
  readonly refusals: string[] = [];
  /** The sockets that it connects to. */
  readonly sockets: string[] = [];
  /** The directories whose static pods it runs. */
  readonly podDirectories: string[] = [];
  /** Its flags and variables, and the fields of all that it reads. */
  readonly settings: Setting[] = [];
  readonly #tree: FileTree;
  readonly #layout: Layout;
  readonly #program: Program;
  readonly #volumes: Volume[];
  readonly #outputs: string[];
  readonly #followed = new Set<unknown>();

  /** @param sockets those of other programs, whose directories have no configuration */
  constructor(tree: FileTree, layout: Layout, program: Program, sockets: readonly string[]) {
    this.#outputs = [...sockets];
    this.#tree = tree;
    this.#layout = layout;
    this.#program = program;
    this.#volumes = [...(program.volumes ?? [])];
    for (const { path, lack, extent, isApplied } of program.ownNeeds) {
      const onNode = pathOnNode(layout, path);
      if (UNEXPANDED.test(path)) this.#addGap(path);
      else if (!isLeftOutFile(onNode) && !isTemporary(onNode)) this.#add(path, lack, extent);
      if (/\.(yaml|json)$/.test(path) && !isApplied) this.#follow(path, path, '');
    }
    this.#addSettings(this.#withoutUnusedKubeconfig(settingsInForce(program.settings)));
    for (const volume of this.#volumes) this.#addVolume(volume);
  }

  /** A kubelet that can still bootstrap writes its kubeconfig itself. */
  #withoutUnusedKubeconfig(settings: readonly Setting[]): readonly Setting[] {
    const values = new Map(settings);
    const has = (name: string): boolean => this.#tree.has(values.get(name) ?? '/');
    const bootstraps = has('bootstrap-kubeconfig') && !has('kubeconfig');
    if (bootstraps) this.#add(values.get('kubeconfig') ?? '/', 'harmless', 'file');
    return settings.filter(([name]) => !bootstraps || name !== 'kubeconfig');
  }

  #addSettings(settings: readonly Setting[]): void {
    for (const setting of withPassedFlags(settings)) this.settings.push(setting);
    // RKE2 runs the control plane in pods, to which such a setting adds a volume.
    for (const [name, value] of settings) {
      const [hostPath = '', mountPath = hostPath, mode] = value.split(':');
      if (name.endsWith('-extra-mount') && hostPath.startsWith('/'))
        this.#volumes.push({ hostPath, mountPath, isReadOnly: mode === 'ro' });
    }
    for (const named of pathsIn(settings.filter(([name]) => !name.endsWith('-extra-mount'))))
      this.#addNamed(named);
  }

  #addNamed({ path: written, use, setting }: NamedPath): void {
    const { name, isEssential, workingDirectory, volumes } = this.#program;
    const base = written.startsWith('/') ? '/' : workingDirectory;
    if (base === undefined || UNEXPANDED.test(written)) {
      if (use === 'input' && isEssential) this.#addGap(written);
      return;
    }
    const seen = posix.resolve(base, written);
    const isMounted = volumeAt(this.#volumes, seen) !== undefined;
    const path = isMounted ? pathOnMachine(this.#volumes, seen) : seen;
    if (path === undefined) return;
    if (use === 'socket') this.sockets.push(path);
    if (use === 'socket' || use === 'output' || use === 'likely-output') {
      this.#outputs.push(path);
      if (use !== 'likely-output' || !KNOWN_PROGRAMS.includes(name)) return;
    }
    if (use === 'program') {
      if (isEssential && !this.#tree.has(path))
        this.gaps.push(`${name} runs what is at ${path}, but a backup leaves out programs`);
      return;
    }
    const onNode = pathOnNode(this.#layout, path);
    if (isLeftOutFile(onNode)) return;

    // What no volume has may be in the image, but those of the control plane have only programs.
    const mayBeInImage = volumes !== undefined && !isMounted;
    if (use === 'input') {
      const isCertain = (isEssential || !mayBeInImage) && !GENERATED.test(path);
      if (isCertain) this.#add(path, lackFor(this.#program), 'all', setting);
      else this.#add(path, 'harmless', 'file');
    } else if (use === 'optional-input') {
      this.#add(path, 'harmless', 'file');
    } else if (use === 'directory') {
      if (!mayBeInImage && !isOfSystem(onNode)) this.#add(path, 'harmless', 'volume');
    } else {
      const isFile = this.#tree.find(path)?.kind === 'file';
      // Without such a file, the value may be any text, even a secret, and must not be shown.
      const lack = isFile ? 'notable' : 'harmless';
      if ((isEssential || !mayBeInImage) && !isInstalledOrTemporary(onNode))
        this.needs.push({
          path,
          neededBy: name,
          isEssential,
          lack,
          extent: 'file',
          setting,
          isPresumed: true,
        });
    }
    if (/(manifest|static-pod)-path$/.test(setting)) this.podDirectories.push(path);
    else if (use !== 'directory') this.#follow(path, seen, setting);
  }

  /**
   * Adds what a configuration names, or each one in a directory.
   * @param seen where the program sees it
   * @param setting the one that names it
   */
  #follow(path: string, seen: string, setting: string): void {
    const entry = this.#tree.find(path);
    if (entry === undefined || this.#followed.has(entry)) return;
    this.#followed.add(entry);
    if (entry.kind === 'directory') {
      const dropIn = DROP_INS.get(setting) ?? (path.endsWith('.d') ? ANY_DROP_IN : undefined);
      for (const name of this.#tree.namesIn(path).filter((each) => dropIn?.test(each)))
        this.#follow(posix.join(path, name), posix.join(seen, name), setting);
      return;
    }
    const { content } = entry;
    if (content.includes('-----BEGIN ') && /\.(crt|key|pem|pub)$/.test(path)) return;
    this.#addSettings(this.#settingsIn(path, seen, content, setting));
  }

  #settingsIn(path: string, seen: string, content: Buffer, setting: string): Setting[] {
    const { name, isEssential } = this.#program;
    const isKnown = [...KNOWN_PROGRAMS, ...RANCHER_PROGRAMS].includes(name);
    const mustBeYaml = isEssential && isKnown && YAML_SETTINGS.has(setting);
    try {
      const config = configIn(this.#tree, path);
      if (mustBeYaml) this.#judge(path, config);
      if (isPlainObject(config.content)) return settingsInConfig(config.content, seen);
    } catch (error) {
      if (!(error instanceof ToolError)) throw error;
      if (mustBeYaml && content.length <= MAX_CONFIG_BYTES)
        this.refusals.push(`${name} does not start with ${error.message}`);
      else if (YAML_NAME.test(path) && isEssential) this.gaps.push(error.message);
    }
    return content.length > MAX_CONFIG_BYTES ? [] : settingsInText(content.toString());
  }

  #judge(path: string, { content, yamlRefusal, objectRefusal, repetition }: ConfigText): void {
    const { name, settings } = this.#program;
    // As a member, etcdkit reads all that it has read here.
    if (settings.some(([flag, word]) => flag === '' && word === 'serve')) return;
    // Not all of these files are read as objects, so a fault must hold for both ways.
    if (yamlRefusal !== undefined && objectRefusal !== undefined)
      this.refusals.push(`${name} does not start with ${path}: ${yamlRefusal}`);
    // Which of these kinds Kubernetes reads strictly depends on its release.
    else if (repetition && textAt(content, 'apiVersion')?.includes('.config.k8s.io/'))
      this.gaps.push(`${name} may not start with ${path}: ${repetition}`);
  }

  #addVolume({ hostPath: path, hostPathType: type = '', isReadOnly }: Volume): void {
    if (path === undefined || DEVICE_TYPES.includes(type)) return;
    const onNode = pathOnNode(this.#layout, path);
    const start = this.#layout.kind === 'pods' ? this.#layout.manifests : this.#layout.server;
    if (isOfSystem(onNode) || isWithin(start, path)) return;
    const hasOutput = this.#outputs.some((each) => isWithin(each, path) || isWithin(path, each));
    const placeholder = PLACEHOLDERS[type];
    if (hasOutput || isDataOrLog(onNode)) {
      if (placeholder !== undefined) this.#add(path, 'harmless', placeholder);
      return;
    }
    if (type === 'Directory') this.#add(path, 'harmless', 'empty-directory');
    // A directory that the pod can write holds its data, unless it is among the configurations.
    const holdsInput = this.needs.some(
      (each) => each.lack === 'fatal' && isWithin(each.path, path),
    );
    const isConfiguration = isReadOnly || holdsInput || /\/etc\//.test(onNode);
    if (type === 'File') this.#add(path, lackFor(this.#program), 'all');
    else this.#add(path, 'notable', isConfiguration ? 'volume' : 'file');
  }

  #add(path: string, lack: Need['lack'], extent: Need['extent'], setting?: string): void {
    const { name: neededBy, isEssential } = this.#program;
    this.needs.push({ path, neededBy, isEssential, lack, extent, setting });
  }

  #addGap(path: string): void {
    this.gaps.push(`it is not known which file ${this.#program.name} reads as ${path}`);
  }
}
