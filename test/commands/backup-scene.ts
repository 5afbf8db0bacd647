import { dirname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupList from '../../src/commands/backup/list.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import { startEtcd } from '../../src/testing.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

/** Starts a member whose backups go to `store`. */
export async function backedUpMember(store: string, options?: Parameters<typeof startEtcd>[0]) {
  const etcd = await startEtcd(options);
  const { endpoint } = etcd;
  // All members of a store are backed up by one machine.
  const environment = { XDG_STATE_HOME: join(dirname(store), 'state') };
  const client = new Client({ endpoints: [endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  return {
    endpoint,
    client,
    /** Writes some keys, and returns the last revision. */
    async fill(count: number, value = 'value') {
      let revision = 0;
      for (let at = 0; at < count; at++)
        revision = (await client.kv.put({ key: `/${at}`, value })).header?.revision ?? 0;
      return revision;
    },
    /** Returns the manifest, and the warnings as `stderr`. */
    async backUp(...flags: string[]) {
      const argv = [`--endpoints=${endpoint}`, PATIENT_COMMAND, `--to=${store}`, '-w=json'];
      const { stdout, stderr, exitCode } = await runCommand(BackupRun, [...argv, ...flags], {
        environment,
      });
      expect(exitCode, stderr).toBe(0);
      return { ...JSON.parse(stdout), stderr };
    },
  };
}

/** Restores into a new directory. */
export async function restored(...argv: string[]) {
  const directory = join(await tempDir(), 'data');
  const result = await runCommand(BackupRestore, [...argv, `--data-dir=${directory}`]);
  return { ...result, directory, revision: Number(/revision (\d+)/.exec(result.stdout)?.[1]) };
}

/** Returns the lines of `backup list -w json`. */
export async function listed(store: string, ...flags: string[]) {
  const { stdout } = await runCommand(BackupList, [store, '-w=json', ...flags]);
  return stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
}
