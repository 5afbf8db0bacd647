import { readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename, dirname, sep } from 'node:path';
import { isErrno, isSystemError } from '../errno.js';
import type { Fs } from './fs.js';

/** `.NAME.etcdkit-MACHINE-PROCESS-RANDOM.part` */
const PART_NAME = /^\..*\.etcdkit-([0-9a-z]+)-(\d+)-[0-9a-z]+\.part$/s;
/** At three bytes each, these leave room for the rest of the name in the usual 255 bytes. */
const MAX_NAME_CHARACTERS = 64;
/** The file of another machine or container is abandoned if it has not changed for this long. */
const ABANDONED_MILLIS = 60 * 60 * 1000;

/** Returns a hidden name beside `path` that no other writer uses. */
export function newPartPath(path: string): string {
  const name = basename(path).slice(0, MAX_NAME_CHARACTERS);
  const random = Math.floor(Math.random() * 2 ** 40).toString(36);
  return inside(dirname(path), `.${name}.etcdkit-${machine()}-${process.pid}-${random}.part`);
}

/**
 * Removes the files of {@link newPartPath} that killed processes left in a directory. A wrong guess
 * damages nothing: the writer of that file fails when it renames it.
 */
export async function removeAbandonedParts(fs: Fs, directory: string): Promise<void> {
  for (const name of (await fs.readDirectory(directory).catch(unlessRefused)) ?? []) {
    const [, writer, processId] = PART_NAME.exec(name) ?? [];
    if (writer === undefined) continue;
    const path = inside(directory, name);
    const isAbandoned =
      writer === machine() ? !isRunning(Number(processId)) : await isOld(fs, path);
    if (isAbandoned) await fs.removeTree(path).catch(unlessRefused);
  }
}

/** `join` would drop a `..` after a symbolic link, and so name another directory. */
function inside(directory: string, name: string): string {
  return directory.endsWith(sep) ? directory + name : directory + sep + name;
}

/** The directory may be unreadable, and its files may belong to other users. */
function unlessRefused(error: unknown): undefined {
  if (!isSystemError(error)) throw error;
}

async function isOld(fs: Fs, path: string): Promise<boolean> {
  const changed = await fs.changedMillis?.(path).catch(unlessRefused);
  return changed !== undefined && Date.now() - changed > ABANDONED_MILLIS;
}

function isRunning(processId: number): boolean {
  try {
    return process.kill(processId, 0);
  } catch (error) {
    return !isErrno(error, 'ESRCH');
  }
}

let machineName: string | undefined;

/** Returns a short name for the machine or container in which this process has its id. */
function machine(): string {
  if (machineName === undefined) {
    let hash = 0x811c9dc5;
    for (const byte of Buffer.from(hostname() + processNamespace())) {
      hash = Math.imul(hash ^ byte, 0x01000193);
    }
    machineName = (hash >>> 0).toString(36);
  }
  return machineName;
}

function processNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/pid');
  } catch {
    // Only Linux has them.
    return '';
  }
}
