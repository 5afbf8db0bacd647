/**
 * Finds all files of a systemd unit. `systemctl edit` puts its changes into a drop-in under /etc,
 * far from the unit that a package has installed.
 */

import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';

/** The search path of systemd.unit(5). A file hides those of its name in later directories. */
export const UNIT_DIRECTORIES = [
  '/etc/systemd/system.control',
  '/run/systemd/system.control',
  '/run/systemd/transient',
  '/run/systemd/generator.early',
  '/etc/systemd/system',
  '/etc/systemd/system.attached',
  '/run/systemd/system',
  '/run/systemd/system.attached',
  '/run/systemd/generator',
  '/usr/local/lib/systemd/system',
  '/usr/lib/systemd/system',
  '/lib/systemd/system',
  '/run/systemd/generator.late',
];

export interface UnitFiles {
  /** Such as `etcd.service`; undefined if the file's name is not that of a unit. */
  readonly name: string | undefined;
  /** The unit and its drop-ins, in the order in which systemd reads them. */
  readonly files: readonly { readonly file: string; readonly text: string }[];
  /** Whether it is a unit of this machine, and not a copy. */
  readonly isInstalled: boolean;
  /** The host name of its machine, if it is a copy and that is known. */
  readonly host?: string | undefined;
  readonly gaps: readonly string[];
}

/** The files among which units are sought: those of a machine, or a copy of them. */
export interface UnitTree {
  has(path: string): boolean | Promise<boolean>;
  /** Empty for anything but a directory. */
  namesIn(path: string): readonly string[] | Promise<readonly string[]>;
}

export function unitTreeOf(fs: Fs): UnitTree {
  return {
    has: async (path) => (await fs.stat(path)) !== undefined,
    namesIn: async (path) => ((await fs.stat(path))?.isDirectory ? fs.readDirectory(path) : []),
  };
}

/** Returns the paths of a unit and its drop-ins, or none if no directory has the unit. */
export async function searchUnit(
  tree: UnitTree,
  name: string,
  directories: readonly string[],
): Promise<string[]> {
  const names = [name, name.replace(/@.*\./, '@.')];
  for (const path of names.flatMap((each) => directories.map((one) => join(one, each)))) {
    if (await tree.has(path)) return [path, ...(await dropIns(tree, names, directories))];
  }
  return [];
}

/** `etcd-main.service` also has the drop-ins of `etcd-.service`, and those of all services. */
async function dropIns(tree: UnitTree, names: readonly string[], directories: readonly string[]) {
  const prefix = names[0]?.split('@')[0] ?? '';
  const families = [...prefix.matchAll(/-/g)].map(
    ({ index }) => `${prefix.slice(0, index)}-.service`,
  );
  const folders = [[...names, ...families.reverse()], ['service']].flatMap((group) =>
    directories.flatMap((directory) => group.map((name) => join(directory, `${name}.d`))),
  );
  const found = new Map<string, string>();
  for (const folder of folders) {
    for (const entry of await tree.namesIn(folder)) {
      if (/^[^.].*\.conf$/.test(entry) && !found.has(entry)) found.set(entry, join(folder, entry));
    }
  }
  return [...found].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, path]) => path);
}
