/** Reads the files of a systemd unit that the user has named: by its name, or by one of them. */

import { basename, dirname, resolve } from 'node:path';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { realPathOf } from '../../../../base/platform/files/ownership.js';
import {
  searchUnit,
  UNIT_DIRECTORIES,
  type UnitFiles,
  unitTreeOf,
} from '../../../pods/systemd/unit-search.js';
import { readText } from './launch.js';

const SYSTEMCTL_MILLIS = 3000;
const UNIT_NAME = /^\w[\w:.@-]*\.service$/;

/** Returns the files of this machine's unit with that name, or undefined if there is none. */
export async function installedUnit(fs: Fs, name: string): Promise<UnitFiles | undefined> {
  if (!UNIT_NAME.test(name)) return undefined;
  const loaded = await askSystemd(name);
  const isOutdated = loaded.get('NeedDaemonReload') === 'yes';
  const fragment = loaded.get('FragmentPath');
  const paths =
    fragment && !isOutdated
      ? [fragment, ...(loaded.get('DropInPaths')?.match(/\S+/g) ?? [])]
      : await searchUnit(unitTreeOf(fs), name, UNIT_DIRECTORIES);
  if (paths.length === 0) return undefined;
  const gap = `the earlier version of ${name}, which systemd uses until \`systemctl daemon-reload\``;
  return {
    name,
    files: await readAll(fs, paths),
    isInstalled: true,
    gaps: isOutdated ? [gap] : [],
  };
}

/** @param text the content of `file`: a unit, a drop-in, or the output of `systemctl cat` */
export async function unitFilesOf(fs: Fs, file: string, text: string): Promise<UnitFiles> {
  const listed = filesInListing(text);
  if (listed !== undefined) return listed;
  const isDropIn = dirname(resolve(file)).endsWith('.service.d');
  const path = isDropIn ? dirname(resolve(file)).replace(/\.d$/, '') : resolve(file);
  const [directory, name] = [dirname(path).replace(/\/[^/]+\.wants$/, ''), basename(path)];
  const [fragment, ...installedDropIns] = await searchUnit(unitTreeOf(fs), name, UNIT_DIRECTORIES);
  const isLinked = fragment && (await realPathOf(fragment)) === (await realPathOf(path));
  const installed =
    (UNIT_DIRECTORIES.includes(directory) || isLinked) && (await installedUnit(fs, name));
  if (installed) return installed;

  // A copy may be part of a whole tree, such as the mounted disk of another machine.
  const ending = UNIT_DIRECTORIES.find((each) => directory.endsWith(each));
  const directories = ending
    ? UNIT_DIRECTORIES.map((each) => directory.slice(0, -ending.length) + each)
    : [directory];
  const found = await searchUnit(unitTreeOf(fs), name, directories);
  // The named file may be a pipe, which cannot be read again.
  const files =
    found.length === 0 || found[0] === resolve(file)
      ? [{ file, text }, ...(await readAll(fs, found.slice(1)))]
      : await readAll(fs, found);
  const lacksFiles =
    (isDropIn && found.length === 0) ||
    installedDropIns.some((each) => basename(dirname(each)) !== 'service.d');
  const gaps = lacksFiles ? [`the other files that \`systemctl cat ${name}\` shows`] : [];
  return { name: UNIT_NAME.test(name) ? name : undefined, files, isInstalled: false, gaps };
}

/** Splits the output of `systemctl cat`, which has the path of each file in a comment above it. */
function filesInListing(text: string): UnitFiles | undefined {
  const [before, ...parts] = text.split(/^# (\/\S+(?:\.service|service\.d\/\S+\.conf))\n/m);
  // People also begin a single unit with such a comment.
  if (before?.trim() !== '' || parts.length < 4) return undefined;
  const files = parts.flatMap((file, at) => (at % 2 ? [] : { file, text: parts[at + 1] ?? '' }));
  return { name: basename(parts[0] ?? ''), files, isInstalled: false, gaps: [] };
}

/** Returns properties of a unit, or none where systemd does not run. */
async function askSystemd(name: string): Promise<ReadonlyMap<string, string>> {
  const { execa } = await import('execa');
  const argv = ['show', '--property=FragmentPath,DropInPaths,NeedDaemonReload', name];
  const options = { timeout: SYSTEMCTL_MILLIS, reject: false, cleanup: false };
  const { stdout, failed } = await execa('systemctl', argv, options);
  const lines = failed ? [] : [...stdout.matchAll(/^(\w+)=(.*)$/gm)];
  return new Map(lines.map(([, property = '', value = '']) => [property, value]));
}

function readAll(fs: Fs, paths: readonly string[]): Promise<UnitFiles['files']> {
  const read = async (file: string) => {
    // A masked file is a link to the null device, which has no size.
    const isEmpty = !(await fs.stat(file))?.size;
    return { file, text: isEmpty ? '' : ((await readText(fs, file)) ?? '') };
  };
  return Promise.all(paths.map(read));
}
