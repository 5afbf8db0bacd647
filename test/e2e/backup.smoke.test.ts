import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcdProcess } from '../support/etcd-process.js';
import { runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';

it('a backup is made, passes a drill, and restores the keys', async () => {
  const directory = await tempDir();
  const [backups, restored] = [join(directory, 'backups'), join(directory, 'restored')];
  const serve = async (dataDirectory: string): Promise<string> => {
    const server = await startEtcdProcess(dataDirectory);
    onTestFinished(async () => void (await server.kill('SIGKILL')));
    return `--endpoints=${server.endpoint}`;
  };
  const etcdkit = async (...argv: string[]): Promise<string> => {
    const environment = { XDG_STATE_HOME: directory };
    const { exitCode, stdout, stderr } = await runBinary('etcdkit', argv, { environment });
    expect(exitCode, stderr).toBe(0);
    return stdout.toString();
  };

  const original = await serve(join(directory, 'data'));
  await etcdkit('put', 'greeting', 'hello', original);
  await etcdkit('backup', 'run', `--to=${backups}`, original);
  await etcdkit('put', 'greeting', 'after the backup', original);
  await etcdkit('backup', 'verify', backups, '--drill');
  await etcdkit('backup', 'restore', backups, `--data-dir=${restored}`);
  expect(await etcdkit('get', 'greeting', await serve(restored))).toBe('greeting\nhello\n');
});
