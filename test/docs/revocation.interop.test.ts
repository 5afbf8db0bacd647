import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it, onTestFinished } from 'vitest';
import CertRenew from '../../src/commands/cert/renew.js';
import ClusterInit from '../../src/commands/cluster/init.js';
import { binaryPath } from '../support/binary.js';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';
import { runCommand } from '../support/run-command.js';
import { stablePort } from '../support/stable-port.js';
import { tempDir } from '../support/temp-dir.js';
import { GaveUp, until } from '../support/until.js';
import { readDocument } from './markdown.js';
import { runBlocks } from './run-blocks.js';
import { parseBlocks } from './shell-blocks.js';

const PAGE = 'docs/security.md';
const BLOCKS = parseBlocks(PAGE, readDocument(PAGE)).filter(
  ({ heading }) => heading === 'Revoke a certificate',
);

/** The page shows the steps for clients. `adapt` makes the changes that it names for peers. */
const SIDES = [
  {
    side: 'client',
    authority: 'authority/ca.crt',
    stolen: 'admin/admin',
    sound: 'members/a/server',
    adapt: (text: string) => text,
  },
  {
    side: 'peer',
    authority: 'authority/peer-ca.crt',
    stolen: 'members/b/peer',
    sound: 'members/a/peer',
    adapt: (text: string) =>
      text
        .replaceAll(/\bca\.(crt|key)/g, 'peer-ca.$1')
        .replace('admin/admin', 'members/b/peer')
        .replace('ClientTLSInfo', 'PeerTLSInfo'),
  },
] as const;

/** Sets up a member with `cluster init`, and makes the revocation list as the page says. */
async function revoked({ side, authority, stolen, sound, adapt }: (typeof SIDES)[number]) {
  const cwd = await tempDir();
  const directory = join(cwd, 'my-cluster');
  const ports = { client: await stablePort(), peer: await stablePort() };
  const made = await runCommand(ClusterInit, [
    `a=127.0.0.1:${ports.client}:${ports.peer}`,
    `b=127.0.0.1:${await stablePort()}:${await stablePort()}`,
    `--to=${directory}`,
    `--config-dir=${directory}/members`,
    `--data-dir=${cwd}/data`,
  ]);
  expect(made.exitCode).toBe(0);
  const blocks = BLOCKS.map((block) => ({ ...block, text: adapt(block.text) }));
  await runBlocks(
    blocks.filter(({ language }) => language === 'sh'),
    { cwd },
  );
  const list = join(directory, 'authority/revoked.crl');
  const file = join(directory, 'members/a/etcd.yaml');
  // Member b only lends its certificate. Without a quorum, etcd would serve no client.
  writeFileSync(file, readFileSync(file, 'utf8').replace(/,b=\S+/, ''));
  const read = (path: string): Buffer => readFileSync(join(directory, path));
  const isServed = (pair: string): Promise<boolean> =>
    new Promise((resolve) => {
      const tls = { ca: read(authority), cert: read(`${pair}.crt`), key: read(`${pair}.key`) };
      const options = { host: '127.0.0.1', port: ports[side], path: '/version', agent: false };
      const request = get({ ...options, ...tls }, (response) => {
        resolve(response.resume().statusCode === 200);
      });
      request.on('error', () => resolve(false));
    });
  const start = (program: string, flags: readonly string[]) => {
    const member = execa(program, [`--config-file=${file}`, ...flags], { reject: false });
    onTestFinished(async () => {
      member.kill('SIGKILL');
      await member;
    });
    return member;
  };
  return {
    directory,
    flag: `--${side}-crl-file=${list}`,
    keyOfPage: blocks.find(({ language }) => language === 'yaml')?.text.replace(/\/etc\S+/, list),
    keyLikeFlag: `${side}-crl-file: ${list}\n`,
    configure: (text = '') => appendFileSync(file, text),
    start,
    /** Starts the member, and says whether it serves the revoked certificate. */
    async acceptsStolen(program: string, flags: readonly string[] = []): Promise<boolean> {
      let output: string | undefined;
      void start(program, flags).then(({ stderr }) => {
        output = stderr;
      });
      await until('the member serves a sound certificate', () => {
        if (output !== undefined) throw new GaveUp(output);
        return isServed(sound);
      });
      return isServed(stolen);
    },
  };
}

function followsThePage(program: string): void {
  it.each(SIDES)('refuses a $side certificate that is revoked as the page says', async (side) => {
    const member = await revoked(side);
    member.configure(member.keyOfPage);
    // A routine renewal does not undo it.
    expect((await runCommand(CertRenew, [member.directory])).exitCode).toBe(7);
    expect(await member.acceptsStolen(program)).toBe(false);
  });
}

describe("etcdkit's server with a configuration file", () => {
  followsThePage(binaryPath('etcd'));

  it.each(SIDES)('accepts the $side certificate without the list', async (side) => {
    expect(await (await revoked(side)).acceptsStolen(binaryPath('etcd'))).toBe(true);
  });

  it('does not start with a list that it would ignore', async () => {
    const member = await revoked(SIDES[0]);
    const { exitCode, stderr } = await member.start(binaryPath('etcd'), [member.flag]);
    expect(stderr).toContain('--client-crl-file would be ignored');
    expect(exitCode).toBe(1);
  });
});

describeReleases('a member with a configuration file', ALL_RELEASES, ({ etcd }) => {
  followsThePage(etcd);

  it.each(SIDES)('ignores the flag for the $side list, and a key of that name', async (side) => {
    const member = await revoked(side);
    member.configure(member.keyLikeFlag);
    expect(await member.acceptsStolen(etcd, [member.flag])).toBe(true);
  });
});
