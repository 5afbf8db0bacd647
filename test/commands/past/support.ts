import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import BackupRestore from '../../../src/commands/backup/restore.js';
import ContextSet from '../../../src/commands/context/set.js';
import Cp from '../../../src/commands/cp.js';
import Diff from '../../../src/commands/diff.js';
import Get from '../../../src/commands/get.js';
import Grep from '../../../src/commands/grep.js';
import History from '../../../src/commands/history.js';
import Holders from '../../../src/commands/holders.js';
import Ls from '../../../src/commands/ls.js';
import Revert from '../../../src/commands/revert.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import Undelete from '../../../src/commands/undelete.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { type CommandOptions, type CommandResult, runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { type BackedUp, startBackedUp } from '../sources/support.js';
import { output } from '../time/support.js';

const COMMANDS = {
  context: ContextSet,
  cp: Cp,
  diff: Diff,
  get: Get,
  grep: Grep,
  history: History,
  holders: Holders,
  ls: Ls,
  restore: BackupRestore,
  revert: Revert,
  undelete: Undelete,
};

export type Run = (line: string, streams?: CommandOptions) => Promise<CommandResult>;

/** Returns a directory, and a function that runs a line without quotes with the contexts there. */
export async function workplace(): Promise<{ home: string; run: Run }> {
  const home = await tempDir();
  const run: Run = (line, streams) => {
    const [name, ...argv] = line
      .replace(/^etcdkit /, '')
      .replace(/^context set/, 'context')
      .split(' ');
    const limit = name === 'context' ? [] : PATIENT_FLAGS;
    const options = { program: 'etcdkit', environment: { XDG_CONFIG_HOME: home } } as const;
    return runCommand(COMMANDS[name as keyof typeof COMMANDS], [...limit, ...argv], {
      ...options,
      ...streams,
    });
  };
  return { home, run };
}

/** Starts a member that is stopped at the end of the test. */
export async function startMember(directory?: string, flags: string[] = []): Promise<BackedUp> {
  const cluster = await startBackedUp({ flags, ...(directory && { storage: { directory } }) });
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** Restores a snapshot as a cluster with the id of `original`, and returns its data directory. */
export async function restoreAs(original: BackedUp, snapshot: string): Promise<string> {
  const [{ name = '', peerURLs = [] } = {}] = (await original.client.cluster.memberList()).members;
  const directory = join(await tempDir(), 'restored');
  const member = [
    `--name=${name}`,
    `--initial-cluster=${name}=${peerURLs}`,
    `--initial-advertise-peer-urls=${peerURLs}`,
  ];
  await output(
    runCommand(SnapshotRestore, [snapshot, `--data-dir=${directory}`, ...member], {
      program: 'etcdutl',
    }),
  );
  return directory;
}
