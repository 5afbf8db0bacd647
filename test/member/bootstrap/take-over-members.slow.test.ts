import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { acquireDirectoryLock } from '../../../src/base/platform/locks/directory-lock.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { exportDataDirectory } from '../../../src/tools/files/export/export-data-directory.js';
import { refusingEndpoint } from '../../support/refusing-endpoint.js';
import { tempDir } from '../../support/temp-dir.js';
import {
  changeDatabase,
  contents,
  expectRefusal,
  killedDirectory,
  LogLines,
  serve,
} from './take-over.js';

/** Makes every `.snap` file of a directory unreadable. */
async function breakSnapFiles(directory: string): Promise<void> {
  const snap = join(directory, 'member/snap');
  for (const name of await readdir(snap)) {
    if (name.endsWith('.snap')) await writeFile(join(snap, name), 'broken');
  }
}

/** Returns an etcd 3.5 data directory whose log no longer has its first entries. */
async function directoryWithoutBeginning(): Promise<string> {
  const directory = await killedDirectory('v3.5.30');
  const etcd = await serve(directory);
  await etcd.stop();
  const outputDirectory = join(await tempDir(), 'exported');
  await exportDataDirectory({
    fs: nodeFs,
    clock: nodeClock,
    logger: silentLogger,
    dataDirectory: directory,
    walDirectory: join(directory, 'member/wal'),
    outputDirectory,
    target: '3.5',
    takeDirectory: acquireDirectoryLock,
  });
  return outputDirectory;
}

/** Returns the row of a member that must not be used. */
async function staleMember(): Promise<string> {
  return `{"id":10,"peerURLs":["http://${await refusingEndpoint()}"],"name":"gone"}`;
}

describe('a data directory of a killed etcd', () => {
  it('takes the members from the snap file and the log, not from a 3.4 database', async () => {
    const directory = await killedDirectory('v3.4.23');
    const plain = await contents(await serve(await killedDirectory('v3.4.23')));
    const stale = await staleMember();
    await changeDatabase(directory, (backend) => {
      for (const [key] of backend.range('members', Buffer.alloc(0))) backend.delete('members', key);
      backend.put('members', Buffer.from('a'), Buffer.from(stale));
      backend.put('members_removed', Buffer.from('b'), Buffer.from('removed'));
    });
    const etcd = await serve(directory);
    expect(await contents(etcd)).toEqual(plain);
  });

  it('takes the members from the complete log if all snap files are unreadable', async () => {
    const directory = await killedDirectory('v3.4.23');
    const plain = await contents(await serve(await killedDirectory('v3.4.23')));
    const stale = await staleMember();
    await changeDatabase(directory, (backend) => {
      for (const [key] of backend.range('members', Buffer.alloc(0))) backend.delete('members', key);
      backend.put('members', Buffer.from('a'), Buffer.from(stale));
    });
    await breakSnapFiles(directory);
    const log = new LogLines();
    const etcd = await serve(directory, log.logger);
    expect(await contents(etcd)).toEqual(plain);
    expect(log.of('no .snap file can be read; using the members from the whole log')).toHaveLength(
      1,
    );
  });

  it('takes the members from the database if all snap files are unreadable and the start of the log is missing', async () => {
    const directory = await directoryWithoutBeginning();
    const plain = await contents(await serve(await killedDirectory('v3.5.30')));
    await breakSnapFiles(directory);
    const log = new LogLines();
    const etcd = await serve(directory, log.logger);
    expect(await contents(etcd)).toEqual(plain);
    expect(log.of('no .snap file can be read; using the members from the database')).toHaveLength(
      1,
    );
  });

  it.each(['{"voters":[10],"auto_leave":false}', undefined])(
    'is refused if neither the log nor the stored configuration (%s) confirms the members',
    async (confState) => {
      const directory = await directoryWithoutBeginning();
      await breakSnapFiles(directory);
      await changeDatabase(directory, (backend) => {
        const key = Buffer.from('confState');
        if (confState === undefined) backend.delete('meta', key);
        else backend.put('meta', key, Buffer.from(confState));
      });
      await expectRefusal(
        directory,
        /^the members of the cluster are unknown: no \.snap file in .*snap can/,
      );
    },
  );
});
