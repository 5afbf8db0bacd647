import type { StatsFs } from 'node:fs';
import { IS_LINUX } from '../system.js';

/* Tells file systems apart by the numbers in Linux's `magic.h`. Other systems have no fixed ones. */

const IN_MEMORY = { tmpfs: 0x01021994, ramfs: 0x858458f6 };
const ON_DISK = {
  ext: 0xef53,
  xfs: 0x58465342,
  btrfs: 0x9123683e,
  zfs: 0x2fc12fc1,
  f2fs: 0xf2f52010,
  bcachefs: 0xca451a4e,
  overlay: 0x794c7630,
};

/** Whether files take memory, which the system cannot free by writing them to a disk. */
export function isInMemory(volume: StatsFs): boolean {
  return isOneOf(IN_MEMORY, volume);
}

/** Whether the volume is known to be this machine's own, so that its kernel knows every lock. */
export function isLocal(volume: StatsFs): boolean {
  return isInMemory(volume) || isOneOf(ON_DISK, volume);
}

/** The number has a sign on 32-bit systems. */
function isOneOf(kinds: Readonly<Record<string, number>>, { type }: StatsFs): boolean {
  return IS_LINUX && Object.values(kinds).includes(type >>> 0);
}
