import { execFileSync, spawnSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  generateHybridIdentity,
  generateX25519Identity,
  identityToRecipient,
} from 'age-encryption';
import { expect, it } from 'vitest';
import { MINUTE } from '../../src/base/period.js';
import { Secret } from '../../src/base/secret.js';
import BackupList from '../../src/commands/backup/list.js';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import Get from '../../src/commands/get.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { Followers } from '../tools/backup/window/followers.js';
import { backedUpMember, listed, restored } from './backup-scene.js';

const hasPrograms = ['ssh-keygen', 'sha256sum'].every((name) => !spawnSync(name, ['-?']).error);

/** Returns a new key, as a follower, a writing and a reading command take it. */
async function newKey(kind: 'recipient' | 'passphrase') {
  // A comma does not separate two files.
  const file = join(await tempDir(), 'key,1');
  const secret = await generateX25519Identity();
  const recipient = await identityToRecipient(secret);
  await writeFile(file, secret);
  const flag = `--passphrase-file=${file}`;
  return kind === 'passphrase'
    ? {
        keys: { passphrase: new Secret(secret), workFactor: 4 },
        write: flag,
        read: flag,
        text: secret,
      }
    : {
        keys: { recipients: [recipient] },
        write: `--recipient=${recipient}`,
        read: `--identity=${file}`,
        text: recipient,
      };
}

async function scene() {
  const store = join(await tempDir(), 'store');
  return { store, ...(await backedUpMember(store)), followers: new Followers(store) };
}

it.each(['recipient', 'passphrase'] as const)(
  'a follower extends a backup for its own %s, but none for another',
  async (kind) => {
    const { store, endpoint, fill, backUp, followers } = await scene();
    const [team, other] = [await newKey(kind), await newKey(kind)];
    await followers.start(endpoint, { keys: team.keys });
    await followers.wait();
    const extended = () => followers.events.findLast((event) => event.kind === 'following')?.backup;
    const first = extended();
    await followers.stored(await fill(1));
    const foreign = await backUp(other.write);
    expect(foreign.stderr).toContain(`this backup needs the key ${foreign.key_ids}, but`);
    await followers.wait(2 * MINUTE);
    expect((await restored(store, team.read)).revision).toBe(foreign.revision);
    const revision = await fill(1);
    await followers.wait();
    expect([extended(), (await restored(store, team.read)).revision]).toEqual([first, revision]);
    expect(await runCommand(BackupVerify, [store, team.read, '--window=1min'])).toMatchObject({
      exitCode: 0,
      stderr: `Warning: the backup ${foreign.name} is for another key, and is not checked\n`,
    });
    const own = await backUp(team.write);
    await followers.wait(2 * MINUTE);
    expect([extended(), own.stderr]).toEqual([own.name, '']);
    const [span] = await listed(store, '--spans');
    expect(span.keys).toMatchObject([{ key_ids: own.key_ids, to_revision: revision }]);
    expect(JSON.stringify(await listed(store))).not.toContain(team.text);
  },
);

it('after a change of keys, list names both, and --identity takes both', async () => {
  const { store, endpoint, client, fill, followers } = await scene();
  const keys = [await newKey('recipient'), await newKey('recipient')] as const;
  for (const key of keys) {
    const running = await followers.start(endpoint, { keys: key.keys });
    await followers.wait();
    await client.kv.compact({ revision: await fill(2), physical: true });
    await followers.wait(2 * MINUTE);
    await running.stop();
  }
  const [{ keys: parts }] = await listed(store, '--spans');
  const { stdout } = await runCommand(BackupList, [store, '--spans']);
  expect(stdout).toMatch(new RegExp(`1 to 3 +${parts[0].key}\n.* 3 to 5 +${parts[1].key}\n`));
  const both = keys.map(({ read }) => read);
  for (const [at, { read }] of keys.entries()) {
    const time = `--time=${parts[at].until}`;
    expect((await restored(store, read, time)).revision).toBe(parts[at].to_revision);
    expect((await restored(store, ...both, time)).revision).toBe(parts[at].to_revision);
  }
  const got = await runCommand(Get, ['/1', `--from=${store}`, ...both], { program: 'etcdkit' });
  expect(got.stdout, got.stderr).toBe('/1\nvalue\n');
  const verify = async (...flags: string[]) =>
    (await runCommand(BackupVerify, [store, '--window=3min', ...flags])).exitCode;
  expect([await verify(keys[1].read), await verify(...both)]).toEqual([3, 0]);
  const drill = await runCommand(BackupVerify, [store, keys[0].read]);
  expect(drill.stdout).toContain(`it needs the key ${parts[1].key}`);
  // The old key alone does not pass an old state off as the latest.
  const { stderr, exitCode } = await restored(store, keys[0].read);
  expect([exitCode === 0, stderr.includes(`it needs the key ${parts[1].key}`)]).toEqual([
    false,
    true,
  ]);
  expect((await restored(store, keys[0].read, /--rev=\d+/.exec(stderr)?.[0] ?? '')).revision).toBe(
    3,
  );
});

it('a backup for another key does not take the place of the last one of an interval', async () => {
  const store = join(await tempDir(), 'store');
  const { backUp } = await backedUpMember(store);
  const [team, other] = [await newKey('recipient'), await newKey('recipient')];
  const names = [];
  for (const { write } of [team, team, other])
    names.push((await backUp(write, '--keep=100y:1')).name);
  expect((await listed(store)).map(({ name }) => name)).toEqual(names.slice(1));
  const { name } = await backUp(team.write, other.write, '--keep=100y:1');
  expect(await listed(store)).toMatchObject([{ name }]);
});

it.skipIf(!hasPrograms)(
  'the ids of public keys are what sha256sum and ssh-keygen print',
  async () => {
    const root = await tempDir();
    const { write, text } = await newKey('recipient');
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', `${root}/ssh`]);
    const line = (await readFile(`${root}/ssh.pub`, 'utf8')).trim();
    const { backUp } = await backedUpMember(join(root, 'store'));
    const [ssh, age] = (await backUp(write, `--recipient=${line}`)).key_ids;
    expect(String(execFileSync('ssh-keygen', ['-lf', `${root}/ssh.pub`]))).toContain(` ${ssh}`);
    expect(`age:${execFileSync('sha256sum', { input: `${text}\n` })}`).toContain(age);
  },
);

it('takes post-quantum recipients, unless a classic one would void their protection', async () => {
  const { store, endpoint, backUp } = await scene();
  const [secret, file] = [await generateHybridIdentity(), join(await tempDir(), 'key')];
  await writeFile(file, secret);
  const postQuantum = `--recipient=${await identityToRecipient(secret)}`;
  const mixed = [postQuantum, (await newKey('recipient')).write];
  const refused = await runCommand(BackupRun, [
    `--endpoints=${endpoint}`,
    `--to=${store}`,
    ...mixed,
  ]);
  expect(refused.stderr).toContain('cannot be mixed');
  expect(refused.exitCode).toBe(128);
  const { revision } = await backUp(postQuantum);
  expect((await restored(store, `--identity=${file}`)).revision).toBe(revision);
});
