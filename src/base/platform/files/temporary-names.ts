import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename, dirname, sep } from 'node:path';

/*
 * The name of an unfinished file or a temporary directory says which process has made it, so that
 * `leftovers.ts` can tell whether it is still in use.
 */

/** `.NAME.etcdkit-MACHINE-PROCESS-RANDOM.part` */
const PART_NAME = /^\..*\.etcdkit-([0-9a-z]+)-(\d+)-[0-9a-z]+(\.held)?\.part$/s;
/** `etcdkit-PURPOSE-MACHINE_PROCESS_RANDOM.tmp`, which may be hidden. */
const DIRECTORY_NAME = /^\.?etcdkit-[a-z-]+-([0-9a-z]{7})_(\d+)_[0-9a-z]{6}(\.held)?\.tmp$/;
/** At three bytes each, these leave room for the rest of the name in the usual 255 bytes. */
const MAX_NAME_CHARACTERS = 64;

/** What a name says about the process that has made it. */
export interface Maker {
  /** Undefined if the id belongs to another machine or container, or to the time before a reboot. */
  readonly processId: number | undefined;
  /** Whether the process has a lock on the path for as long as it lives. */
  readonly holdsLock: boolean;
  readonly isDirectory: boolean;
}

/** Returns a hidden name beside `path` that no other writer uses. */
export function newPartPath(path: string): string {
  const name = basename(path).slice(0, MAX_NAME_CHARACTERS);
  return inside(dirname(path), `.${name}.etcdkit-${machine()}-${process.pid}-${random()}.part`);
}

/** @param prefix `etcdkit-PURPOSE-` or `.etcdkit-PURPOSE-` */
export function newDirectoryPath(parent: string, prefix: string): string {
  const name = `${prefix}${machine()}_${process.pid}_${random()}.tmp`;
  // Nobody would remove such a directory after a kill.
  if (!DIRECTORY_NAME.test(name)) throw new Error(`${prefix} is no prefix of a temporary name`);
  return inside(parent, name);
}

/** Returns the name that a path gets once it is locked. */
export function heldPath(path: string): string {
  return path.replace(/\.(part|tmp)$/, '.held.$1');
}

/** Returns undefined for any other name than ours. */
export function makerOf(name: string): Maker | undefined {
  const directory = DIRECTORY_NAME.exec(name);
  const [, place, processId, held] = directory ?? PART_NAME.exec(name) ?? [];
  if (place === undefined) return undefined;
  return {
    processId: place === machine() ? Number(processId) : undefined,
    holdsLock: held !== undefined,
    isDirectory: directory !== null,
  };
}

/** `join` would drop a `..` after a symbolic link, and so name another directory. */
export function inside(directory: string, name: string): string {
  return directory.endsWith(sep) ? directory + name : directory + sep + name;
}

/** A name is only ever created exclusively, so it need not be secret. */
function random(): string {
  return digits(Math.floor(Math.random() * 36 ** 6), 6);
}

function digits(value: number, count: number): string {
  return value.toString(36).padStart(count, '0');
}

let machineName: string | undefined;

/** Returns a short name for the machine or container in which this process has its id. */
function machine(): string {
  if (machineName === undefined) {
    let hash = 0x811c9dc5;
    for (const byte of Buffer.from(hostname() + processNamespace())) {
      hash = Math.imul(hash ^ byte, 0x01000193);
    }
    machineName = digits(hash >>> 0, 7);
  }
  return machineName;
}

/** The id of the boot tells apart machines of one name, whose first namespaces have one number. */
function processNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/pid') + readFileSync('/proc/sys/kernel/random/boot_id');
  } catch {
    // Only Linux has them.
    return '';
  }
}
