import { closeSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ClusterMember } from './cluster-member.js';
import { runBinary } from './run-binary.js';

export const REPAIRED = 'repaired the database';
export const RECOVERED = 'recovered the log';

export function databaseOf({ dataDir }: ClusterMember): string {
  return join(dataDir, 'member/snap/db.lmdb');
}

/** Overwrites a part of a file and nothing else, so that a server may be writing to it. */
export function overwrite(path: string, position: number, bytes: Buffer): void {
  const file = openSync(path, 'r+');
  writeSync(file, bytes, 0, bytes.length, position);
  closeSync(file);
}

/** Flips a bit in every copy of a text in a member's database. Returns false if there is none. */
export function flipText(member: ClusterMember, text: string): boolean {
  const path = databaseOf(member);
  const file = readFileSync(path);
  for (let at = file.indexOf(text); at >= 0; at = file.indexOf(text, at + 1)) {
    overwrite(path, at, Buffer.of(file.readUInt8(at) ^ 1));
  }
  return file.includes(text);
}

/** Returns how often a member has logged a text. */
export function timesLogged({ log }: ClusterMember, text: string): number {
  return log.split(text).length - 1;
}

/** Waits for the advice of the damaged one of two voters, and follows it. */
export async function rebuildPair(sound: ClusterMember, damaged: ClusterMember): Promise<void> {
  await damaged.until('gives advice', () =>
    /etcdkit salvage\S* on the data directory of the other.* --join/.test(damaged.log),
  );
  await Promise.all([damaged.end(), sound.end()]);
  const salvaged = `${sound.dataDir}.salvaged`;
  const { stdout } = await runBinary('etcdkit', ['salvage', sound.dataDir, '--to', salvaged]);
  expect(String(stdout)).toContain('Salvaged');
  sound.start([`--data-dir=${salvaged}`]);
  await sound.untilServing();
  rmSync(damaged.dataDir, { recursive: true });
  damaged.start([`--join=${sound.endpoint}`]);
  await damaged.untilServing();
}
