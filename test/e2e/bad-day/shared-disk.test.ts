import { randomBytes } from 'node:crypto';
import { mkdir, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { binaryPath } from '../../support/binary.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { startEtcd } from '../../support/start-etcd.js';
import { makeTempDir, tempDir } from '../../support/temp-dir.js';
import { output } from './scene.js';
import { canFillDisk, ON_FULL_DISK, UNSHARE } from './troubled-process.js';

/* Commands on a real volume that their files would fill, and that etcd may need too. */

const [etcd, inputs] = await Promise.all([startEtcd(), makeTempDir()]);
const CLUSTER = [`--endpoints=${etcd.endpoint}`, ...PATIENT_FLAGS];
const RECIPIENT = `--recipient=${await identityToRecipient(await generateX25519Identity())}`;
const [SNAPSHOT, STORE] = [join(inputs.path, 'snapshot.db'), join(inputs.path, 'store')];

beforeAll(async () => {
  const client = new Client({ endpoints: [etcd.endpoint] });
  for (const key of ['a', 'b']) await client.put(key, randomBytes(1_000_000));
  await client.close();
  await output('snapshot save', ...CLUSTER, SNAPSHOT);
  await output('backup run', ...CLUSTER, `--to=${STORE}`);
});
afterAll(() => Promise.all([etcd.stop(), inputs.remove()]));

/** Runs a command in a directory whose subdirectory `small` has room for so many snapshots. */
async function runWithRoom(snapshots: number, argv: readonly string[], temporary = 'small') {
  const cwd = await tempDir();
  const small = join(cwd, 'small');
  await mkdir(small);
  const free = Math.round(snapshots * (await stat(SNAPSHOT)).size);
  const mount = [...UNSHARE, 'sh', ON_FULL_DISK, small, 'bytes', String(free)];
  const { exitCode, stderr } = await execa(
    'unshare',
    [...mount, process.execPath, binaryPath('etcdkit'), ...argv],
    { cwd, env: { TMPDIR: join(cwd, temporary), XDG_STATE_HOME: cwd }, reject: false },
  );
  const left = (await readdir(small)).filter((name) => !name.includes('compile-cache'));
  return { exitCode, stderr, left };
}

describe.skipIf(!canFillDisk)('a volume that would be left without a reserve', () => {
  const encrypted = ['backup', 'run', ...CLUSTER, '--to=store', RECIPIENT];
  const [EARLY, ADVICE] = ['are needed.*', 'reserve\\); set TMPDIR'];

  it.each([
    ['snapshot save', 1.1, ['snapshot', 'save', ...CLUSTER, 'small/s'], 5, `${EARLY}reserve\\)$`],
    ['a backup', 2.1, ['backup', 'run', ...CLUSTER, '--to=small'], 6, 'small/.*reserve\\)$'],
    ['an encrypted backup', 1.1, encrypted, 6, EARLY + ADVICE],
    ['a read of a backup', 1.1, ['ls', `--from=${STORE}`], 6, EARLY + ADVICE],
    ['a drill', 2.1, ['backup', 'verify', '--drill', STORE], 6, ADVICE],
  ])('refuses %s, which leaves nothing', async (_name, snapshots, argv, exitCode, text) => {
    expect(await runWithRoom(snapshots, argv)).toEqual({
      exitCode,
      stderr: expect.stringMatching(new RegExp(text, 'm')),
      left: [],
    });
  });

  it('is spared by another TMPDIR', async () => {
    expect(await runWithRoom(1.1, encrypted, '.')).toMatchObject({ exitCode: 0 });
  });

  it('takes the same backup if it is a little larger', async () => {
    expect(await runWithRoom(1.5, encrypted)).toMatchObject({ exitCode: 0 });
  });
});
