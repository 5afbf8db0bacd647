import { cp, readdir, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { startCluster, startEtcd } from '../../src/testing.js';
import { runBinary } from '../support/run-binary.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

describe('etcdkit pick-survivor', () => {
  let temporary: TempDir;
  let directory: string;

  /** One follower stops early. The other two members have the later writes. */
  beforeAll(async () => {
    temporary = await makeTempDir();
    directory = temporary.path;
    const cluster = await startCluster({ storage: 'disk' });
    const [early] = cluster.members.filter((member) => member !== cluster.leader);
    const late = cluster.members.filter((member) => member !== early);
    // Only the member that answers a write surely knows that it is committed.
    const client = new Client({ endpoints: [late[0]?.endpoint ?? ''] });
    await client.kv.put({ key: Buffer.from('a'), value: Buffer.from('1') });
    await early?.stop();
    for (let value = 2; value < 20; value++) {
      await client.kv.put({ key: Buffer.from('a'), value: Buffer.from(String(value)) });
    }
    client.close();
    for (const member of late) await member.stop();
    for (const [name, member] of [
      ['early', early],
      ['late one', late[0]],
    ] as const) {
      await cp(member?.dataDirectory ?? '', join(directory, name), { recursive: true });
    }
    await cluster.stop();
  });

  afterAll(() => temporary.remove());

  const pick = async (...names: string[]) => {
    const paths = names.map((name) => join(directory, name));
    const { stdout, stderr, exitCode } = await runBinary('etcdkit', ['pick-survivor', ...paths]);
    return { stdout: stdout.toString(), stderr, exitCode };
  };

  it('names the member with the most entries, and prints the command that starts a new cluster from it', async () => {
    const { stdout, stderr, exitCode } = await pick('early', 'late one');
    expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
    expect(stdout).toContain('late one is the most up to date');
    const command = /^ {2}etcdkit serve --name (m\d) --data-dir '(.*)' --force-new-cluster$/m.exec(
      stdout,
    );
    const etcd = await startEtcd({
      storage: { directory: command?.[2] ?? '' },
      flags: [`--name=${command?.[1]}`, '--force-new-cluster'],
    });
    const client = new Client({ endpoints: [etcd.endpoint] });
    const { kvs } = await client.kv.range({ key: Buffer.from('a') });
    expect(kvs[0]?.value.toString()).toBe('19');
    client.close();
    await etcd.stop();
  });

  it('leaves out members that cannot start, and says why', async () => {
    const wal = join(directory, 'damaged', 'member', 'wal');
    await cp(join(directory, 'late one'), join(directory, 'damaged'), { recursive: true });
    const [segment = ''] = await readdir(wal);
    await truncate(join(wal, segment), 0);
    await writeFile(join(wal, segment), Buffer.alloc(4096, 0x55));
    const { stdout } = await pick('early', 'damaged');
    expect(stdout).toContain('early is the most up to date of those that can start');
    expect(stdout).toMatch(/damaged .*a part of the log is missing/);
  });

  it.each(['missing', '.'])('chooses no member beside the mistyped path "%s"', async (name) => {
    const failure = {
      stdout: '',
      stderr: expect.stringContaining(join(directory, name)),
      exitCode: 1,
    };
    expect(await pick('early', name)).toEqual(failure);
    expect(await pick(name)).toEqual(failure);
  });

  it.each([
    ['member/wall', 1],
    ['member/wal', 0],
  ])('with the --wal-dir %s exits with %i', async (log, exitCode) => {
    const [early, late] = [join(directory, 'early'), join(directory, 'late one')];
    const argv = ['pick-survivor', early, late, `--wal-dir=${late}=${join(late, log)}`];
    expect((await runBinary('etcdkit', argv)).exitCode).toBe(exitCode);
  });
});
