import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it, onTestFinished } from 'vitest';
import BackupFollow from '../../../src/commands/backup/follow.js';
import { readInventory } from '../../../src/tools/backup/inventory.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { isolateFromAws, setVariables } from '../../support/aws-isolation.js';
import { runCommand } from '../../support/run-command.js';
import { hasS3Server, S3_KEYS, S3_READ_KEYS, startS3Server } from '../../support/s3-server.js';
import { stopCommands } from '../../support/stop-commands.js';
import { tempDir } from '../../support/temp-dir.js';
import { output } from '../time/support.js';
import { startMember, workplace } from './support.js';

isolateFromAws(S3_KEYS);

it.skipIf(!hasS3Server)(
  'a compacted change is shown and taken back from an encrypted bucket, and no file stays',
  async () => {
    const server = await startS3Server();
    onTestFinished(() => server.stop());
    const [{ home, run }, cluster] = [await workplace(), await startMember()];
    const [location, identity] = [server.location('past'), await generateX25519Identity()];
    await writeFile(join(home, 'key'), identity);
    const store = await openStore(location);
    const end = async () => (await readInventory(store)).chains.at(-1)?.end.revision;
    const stored = (revision: number) => expect.poll(end).toBe(revision);
    const first = await cluster.put('/k', 'good');
    const following = runCommand(BackupFollow, [
      cluster.endpoints,
      `--to=${location}`,
      '--interval=10ms',
      `--recipient=${await identityToRecipient(identity)}`,
    ]);
    try {
      await stored(first);
      await cluster.put('/k', 'bad');
      await stored(await cluster.put('/other', 'stored'));
    } finally {
      stopCommands();
    }
    await output(following);
    await cluster.client.kv.compact({ revision: 4, physical: true });
    await cluster.put('/other', 'live');

    const temporary = await tempDir();
    setVariables({ ...S3_READ_KEYS, TMPDIR: temporary });
    await output(
      run(`context set prod ${cluster.endpoints} --backups=${location} --identity=${home}/key`),
    );
    expect(await output(run('history --since=1h --context=prod'))).toMatch(
      /revision 3 .*good -> bad\n.*\n.*stored -> live\n4 changes up to revision 5\n/,
    );
    await output(run('revert --rev=3 --yes --context=prod'));
    expect(await output(run('get / --prefix --context=prod'))).toBe('/k\ngood\n/other\nlive\n');
    expect(await readdir(temporary)).toEqual([]);
  },
);
