import { X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import ClusterInit from '../../../../src/commands/cluster/init.js';
import { runCommand } from '../../../support/run-command.js';
import { tempDir } from '../../../support/temp-dir.js';

export const THREE = ['a=192.0.2.1', 'b=B.example.com', 'c=[2001:db8:0::3]:3379:3380'];

/** Runs `cluster init`, which must succeed. Returns the directory of its files. */
export async function initCluster(...argv: string[]): Promise<string> {
  const directory = join(await tempDir(), 'cluster');
  const { exitCode, stderr } = await runCommand(ClusterInit, [...argv, '--to', directory]);
  expect(exitCode, stderr).toBe(0);
  return directory;
}

/** Returns the text of every file below a directory, by its relative path. */
export function filesIn(directory: string): Record<string, string> {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort();
  return Object.fromEntries(
    paths
      .filter((path) => statSync(join(directory, path)).isFile())
      .map((path) => [path, readFileSync(join(directory, path), 'utf8')]),
  );
}

/** Reads a certificate with OpenSSL, not with the code that made it. */
export function certificateAt(...path: string[]): X509Certificate {
  return new X509Certificate(readFileSync(join(...path)));
}

export function daysLeft({ validTo }: X509Certificate): number {
  return Math.round((Date.parse(validTo) - Date.now()) / 86_400_000);
}
