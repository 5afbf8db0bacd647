import { posix } from 'node:path';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { listedSettings } from '../../pods/static-pod.js';
import { systemdVariables } from '../../pods/systemd/environment-file.js';
import { Unit } from '../../pods/systemd/unit.js';
import { searchUnit, UNIT_DIRECTORIES, type UnitTree } from '../../pods/systemd/unit-search.js';
import type { Variable } from '../../pods/written.js';
import { CONTROL_PLANE, lackFor, type Program } from './need.js';

/* The services of a host that belong to its control plane, as systemd starts them. */

/** The name of the program that makes this node's backups. */
export const BACKUP_PROGRAM = 'the backup';
export const OWN_UNITS = '/etc/systemd/system';

const SERVICES = [...CONTROL_PLANE, 'kubelet', 'k3s', 'rke2'];
/** Any unit in {@link OWN_UNITS} is read, but of the hundreds that packages install, only these. */
const PACKAGED_UNIT = /^(etcd|k3s|rke2|kube)/;
/** Packages look for variables in these directories, where most nodes have none. */
const USUALLY_ABSENT = /\/etc\/(default|sysconfig)\/[^/]+$/;
/** The other flags of a backup name its store, what it writes, or what it includes anyway. */
const BACKUP_INPUTS = ['recipients-file', 'passphrase-file'];

/** Units in /run are gone after a reboot. */
function unitDirectories(root: string): string[] {
  return UNIT_DIRECTORIES.filter((each) => !each.startsWith('/run/')).map((each) =>
    posix.join(root, each),
  );
}

/** Returns the names of the units that may start a program of the control plane. */
async function candidateUnits(tree: UnitTree, root: string): Promise<string[]> {
  const names = new Set<string>();
  for (const directory of unitDirectories(root)) {
    for (const entry of await tree.namesIn(directory)) {
      const isOwn = directory.endsWith(OWN_UNITS) || PACKAGED_UNIT.test(entry);
      if (isOwn && entry.endsWith('.service')) names.add(entry);
    }
  }
  return [...names].sort();
}

/** Returns the files of all those units. */
export async function candidateUnitFiles(tree: UnitTree, root: string): Promise<string[]> {
  const files: string[] = [];
  for (const name of await candidateUnits(tree, root))
    files.push(...(await searchUnit(tree, name, unitDirectories(root))));
  return files;
}

/** @param host the node's host name, which units can refer to */
export async function servicesIn(tree: FileTree, root: string, host: string): Promise<Program[]> {
  const services: Program[] = [];
  const names = await candidateUnits(tree, root);
  for (const name of names) {
    const paths = await searchUnit(tree, name, unitDirectories(root));
    const files = paths.map((file) => ({ file, text: textOf(tree, file) }));
    const unit = new Unit({ name, files, isInstalled: false, host, gaps: [] });
    const program = programOf(unit, name);
    // An alias is a link to another unit.
    const [source = ''] = paths;
    const target = posix.basename(tree.find(source)?.path ?? name);
    if (program === undefined || (target !== name && names.includes(target))) continue;
    services.push(serviceOf(tree, unit, { name: program, unit: name, source }, paths));
  }
  return services;
}

function programOf(unit: Unit, name: string): string | undefined {
  const words = unit.command.words.flatMap(({ text }) => text.trim().split(/\s+/));
  const at = words.findIndex(
    (word) => !/^((.*\/)?((ba)?sh|env|exec|node)|-\w+|\w+=.*)$/.test(word),
  );
  if (at < 0) return undefined;
  const [program, first, second = ''] = words.slice(at);
  const command = posix.basename(program ?? '', '.js');
  if (command === 'etcdkit' && first === 'backup')
    return ['run', 'follow'].includes(second) ? BACKUP_PROGRAM : undefined;
  if (command === 'etcdkit' && first === 'serve') return 'etcd';
  if (first === 'agent' || first === 'gateway' || first === 'grpc-proxy') return undefined;
  // A unit may also start its program through a script or in a container.
  return SERVICES.find((each) => each === command || name === `${each}.service`);
}

function serviceOf(
  tree: FileTree,
  unit: Unit,
  identity: Pick<Program, 'name' | 'source'> & { readonly unit: string },
  unitFiles: readonly string[],
): Program {
  const isBackup = identity.name === BACKUP_PROGRAM;
  const required = lackFor({ isEssential: !isBackup });
  const ownNeeds: Program['ownNeeds'][number][] = [];
  const need = (path: string, lack: typeof required, extent: 'all' | 'volume' = 'all'): void => {
    if (path.startsWith('/')) ownNeeds.push({ path, lack, extent });
  };
  for (const path of unitFiles) need(path, required);
  need(identity.source.replace(/service$/, 'timer'), 'harmless');

  const variables = unit.variables;
  for (const value of unit.values('EnvironmentFile')) {
    const pattern = value.replace(/^-/, '');
    const optional = USUALLY_ABSENT.test(pattern) ? 'harmless' : 'notable';
    const isPattern = /[*?]/.test(pattern);
    if (isPattern) need(posix.dirname(pattern), optional, 'volume');
    else need(pattern, value === pattern ? required : optional);
    for (const path of isPattern ? filesMatching(tree, pattern) : [pattern])
      variables.push(...variablesIn(tree, path));
  }
  for (const value of isBackup ? [] : unit.values('LoadCredential'))
    need(value.replace(/^[^:]*:/, ''), required);

  const settings = listedSettings(variables, unit.commandWith(variables, true));
  const user = unit.values('User').at(-1);
  return {
    ...identity,
    isEssential: !isBackup,
    user: user === 'root' || user === '0' ? undefined : user,
    settings: isBackup ? settings.filter(([name]) => BACKUP_INPUTS.includes(name)) : settings,
    volumes: undefined,
    workingDirectory: unit.values('WorkingDirectory').at(-1)?.replace(/^-/, '') ?? '/',
    ownNeeds,
  };
}

export function variablesIn(tree: FileTree, path: string): Variable[] {
  return systemdVariables(path, textOf(tree, path)).variables;
}

/** Only the last part of the pattern may have wildcards. */
function filesMatching(tree: FileTree, pattern: string): string[] {
  const escaped = posix.basename(pattern).replace(/[^\w*?]/g, '\\$&');
  const names = new RegExp(`^(?!\\.)${escaped.replace(/\*+/g, '.*').replaceAll('?', '.')}$`);
  const directory = posix.dirname(pattern);
  return tree
    .namesIn(directory)
    .flatMap((name) => (names.test(name) ? `${directory}/${name}` : []));
}

function textOf(tree: FileTree, path: string): string {
  const entry = tree.find(path);
  return entry?.kind === 'file' ? entry.content.toString().replace(/\r\n?/g, '\n') : '';
}
