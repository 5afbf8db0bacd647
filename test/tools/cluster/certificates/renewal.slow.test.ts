import { execFileSync, spawnSync } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import {
  appendFileSync,
  chmodSync,
  chownSync,
  lstatSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import CertRenew from '../../../../src/commands/cert/renew.js';
import { findPemFiles } from '../../../../src/tools/cluster/certificates/pem-files.js';
import { planRenewal } from '../../../../src/tools/cluster/certificates/renewal.js';
import { runCommand } from '../../../support/run-command.js';
import { tempDir } from '../../../support/temp-dir.js';
import { certificateAt, daysLeft, filesIn, initCluster } from '../setup/written-files.js';

const renew = (...argv: string[]) => runCommand(CertRenew, argv);
const LEAVES = ['admin/admin.crt', 'members/a/peer.crt', 'members/a/server.crt'];
const shortLived = (...flags: string[]) => initCluster('a=h.test', '--days=5', ...flags);

describe('cert renew', () => {
  it('changes only the term of the certificates, and keeps the old files', async () => {
    const directory = await shortLived();
    const before = filesIn(directory);
    const old = LEAVES.map((path) => certificateAt(directory, path));
    const { stdout, stderr, exitCode } = await renew(directory, '-w=json');
    expect([exitCode, stderr]).toEqual([0, '']);
    const { certificates } = JSON.parse(stdout);
    for (const [at, path] of LEAVES.entries()) {
      const renewed = certificateAt(directory, path);
      const { subject, issuer, subjectAltName, keyUsage } = renewed;
      expect(old[at]).toMatchObject({ subject, issuer, subjectAltName, keyUsage });
      expect(renewed.serialNumber).not.toBe(old[at]?.serialNumber);
      expect(daysLeft(renewed)).toBe(365);
      const key = createPrivateKey(before[path.replace('.crt', '.key')] ?? '');
      expect(renewed.checkPrivateKey(key)).toBe(true);
      expect(certificates[at]).toMatchObject({ file: join(directory, path), status: 'renewed' });
      expect(readFileSync(certificates[at].old_file, 'utf8')).toBe(before[path]);
    }
    const changed = Object.entries(filesIn(directory)).filter(
      ([path, text]) => text !== before[path] && !path.endsWith('.old'),
    );
    expect(changed.map(([path]) => path)).toEqual(LEAVES);
  });

  it('changes nothing with --dry-run, or if nothing is due', async () => {
    const directory = await shortLived();
    const before = filesIn(directory);
    expect((await renew(directory, '--dry-run')).stdout.match(/: due, would be/g)).toHaveLength(3);
    const early = await renew(directory, '--within-days=4');
    expect([early.exitCode, early.stdout.match(/: not due, /g)?.length]).toEqual([0, 3]);
    expect(filesIn(directory)).toEqual(before);
    expect((await renew(directory, '--within-days=5')).stdout.match(/: renewed/g)).toHaveLength(3);
  });

  it('keeps links, owners, modes and the other text of a file', async () => {
    const directory = await shortLived();
    const [link, target] = [join(directory, 'admin/admin.crt'), join(directory, 'admin/both.pem')];
    const key = readFileSync(join(directory, 'admin/admin.key'), 'utf8');
    renameSync(link, target);
    symlinkSync('both.pem', link);
    appendFileSync(target, `# für root\n${key}`);
    chmodSync(target, 0o640);
    if (process.getuid?.() === 0) chownSync(target, 1234, 5678);
    const { uid, gid, mode } = statSync(target);
    const { certificates } = JSON.parse((await renew(directory, '-w=json')).stdout);
    expect(certificates).toHaveLength(3);
    expect(lstatSync(link).isSymbolicLink()).toBe(true);
    expect(statSync(target)).toMatchObject({ uid, gid, mode });
    // No service reads the old copy of the key.
    expect(statSync(certificates[0].old_file)).toMatchObject({ uid, gid, mode: 0o100600 });
    expect(readFileSync(target, 'utf8')).toContain(`-----END CERTIFICATE-----\n# für root\n${key}`);
    expect(daysLeft(certificateAt(target))).toBe(365);
  });

  it('reads files that were saved on Windows', async () => {
    const directory = await shortLived();
    for (const path of ['authority/ca.crt', 'authority/ca.key', 'admin/admin.crt']) {
      const text = readFileSync(join(directory, path), 'utf8').replaceAll('\n', '\r\n');
      writeFileSync(join(directory, path), `\ufeff${text}`, 'utf16le');
    }
    expect((await renew(directory)).stderr).toBe('');
    expect(daysLeft(certificateAt(directory, 'admin/admin.crt'))).toBe(365);
  });

  it('renews a single file with a named authority', async () => {
    const directory = await shortLived();
    const { exitCode } = await renew(
      join(directory, 'members/a/server.crt'),
      `--authority-cert=${directory}/authority/ca.crt`,
      `--authority-key=${directory}/authority/ca.key`,
    );
    expect(exitCode).toBe(0);
    expect(LEAVES.map((path) => daysLeft(certificateAt(directory, path)))).toEqual([5, 5, 365]);
  });

  it('goes no further than the authority, unless that is renewed too', async () => {
    const directory = await shortLived('--authority-days=20');
    const old = certificateAt(directory, 'authority/ca.crt');
    expect((await renew(directory)).stderr).toContain('in less than 365 days');
    expect(daysLeft(certificateAt(directory, 'admin/admin.crt'))).toBe(20);
    const again = await renew(directory);
    expect([again.exitCode, again.stderr]).toEqual([
      1,
      expect.stringContaining('cannot be extended'),
    ]);

    expect((await renew(directory, '--authority-days=1000')).stderr).toContain('restart them');
    const files = filesIn(directory);
    for (const copy of ['admin/ca.crt', 'members/a/ca.crt']) {
      expect(files[copy]).toBe(files['authority/ca.crt']);
    }
    expect(daysLeft(certificateAt(directory, 'members/a/peer-ca.crt'))).toBe(1000);
    const admin = certificateAt(directory, 'admin/admin.crt');
    expect(daysLeft(admin)).toBe(365);
    // Members that have not been restarted yet still trust the old certificate of the authority.
    expect([admin.checkIssued(old), admin.verify(old.publicKey)]).toEqual([true, true]);
  });

  it('renews what has expired, but not with an expired authority', async () => {
    const { files } = await findPemFiles([await shortLived('--authority-days=20')]);
    const plan = (inDays: number, authorityDays?: number) => {
      const nowMillis = Date.now() + inDays * 86_400_000;
      return planRenewal(
        files,
        { days: 5, withinDays: 1, authorityDays, nowMillis },
        () => undefined,
      ).renewals;
    };
    expect(plan(10).map(({ certificates }) => certificates?.length)).toEqual([1, 1, 1]);
    expect(() => plan(30)).toThrow('cannot be extended');
    expect(plan(30, 100).filter(({ certificates }) => certificates)).toHaveLength(8);
  });

  const server = (directory: string): string => join(directory, 'members/a/server.crt');
  it.each<[string, (directory: string) => unknown, string[]?]>([
    ['authority that signed', (directory) => rmSync(join(directory, 'authority/peer-ca.key'))],
    [
      'its key is not among the files',
      (directory) => rmSync(join(directory, 'authority/peer-ca.key')),
      ['--authority-days=9'],
    ],
    ['no certificate in PEM format', (directory) => writeFileSync(server(directory), '')],
    [
      'a certificate is damaged',
      (directory) => appendFileSync(server(directory), '-----BEGIN CERTIFICATE-----\nMII'),
    ],
    ['larger than 1 MiB', (directory) => appendFileSync(server(directory), Buffer.alloc(1 << 20))],
    ['no such file or directory', (directory) => symlinkSync('gone', join(directory, 'x.crt'))],
    [
      'authority that signed',
      async (directory) => renameSync(server(await shortLived()), server(directory)),
    ],
  ])('changes no file if it must say "%s"', async (message, damage, flags = []) => {
    const directory = await shortLived();
    await damage(directory);
    const before = filesIn(join(directory, 'admin'));
    const { stdout, stderr, exitCode } = await renew(directory, ...flags);
    expect([exitCode, stdout, stderr]).toEqual([
      message.includes('no such file') ? 6 : 1,
      '',
      expect.stringContaining(message),
    ]);
    expect(filesIn(join(directory, 'admin'))).toEqual(before);
  });

  it('fails if there is nothing to renew', async () => {
    const directory = await shortLived();
    for (const [argv, exitCode, message] of [
      [[], 128, 'needs the files'],
      [[directory, '--within-days=0'], 128, '--within-days must be from 1'],
      [[await tempDir()], 1, 'found no certificate'],
      [[join(directory, 'authority')], 1, 'found no certificate'],
      [[directory, join(directory, 'admin/etcdctl.env')], 1, 'no certificate or key'],
    ] as const) {
      expect(await renew(...argv)).toMatchObject({
        exitCode,
        stderr: expect.stringContaining(message),
      });
    }
  });
});

describe.skipIf(spawnSync('openssl', ['version']).error !== undefined)(
  'cert renew beside a revocation list',
  () => {
    const [ADMIN = ''] = LEAVES;

    /** Revokes the administrator's certificate. */
    function revoke(
      directory: string,
      reason: string | undefined,
      form = 'DER',
      name = 'revoked.crl',
    ): void {
      const cwd = join(directory, 'authority');
      writeFileSync(join(cwd, 'revoked.txt'), '');
      writeFileSync(join(cwd, 'list.cnf'), '[list]\ndatabase = revoked.txt\n');
      const openssl = (words: string, input?: Buffer) =>
        execFileSync('openssl', words.split(' '), { cwd, input, stdio: 'pipe' });
      const ca = 'ca -config list.cnf -name list -md sha256 -cert ca.crt -keyfile ca.key';
      openssl(`${ca} -revoke ../${ADMIN}${reason ? ` -crl_reason ${reason}` : ''}`);
      openssl(`crl -outform ${form} -out ${name}`, openssl(`${ca} -gencrl -crldays 1`));
    }

    it.each([
      ['keyCompromise', 'DER', 'revoked.crl'],
      [undefined, 'PEM', 'crl.pem'],
    ])('renews all but what is revoked for %s, in %s', async (reason, form, name) => {
      const directory = await shortLived();
      revoke(directory, reason, form, name);
      const before = filesIn(directory)[ADMIN];
      const { exitCode, stdout } = await renew(directory);
      expect([exitCode, stdout.match(/: \w+/g)]).toEqual([
        7,
        [': revoked', ': renewed', ': renewed'],
      ]);
      const authority = ['cert', 'key'].map(
        (kind) => `--authority-${kind}=${directory}/authority/ca.${kind.replace('cert', 'crt')}`,
      );
      expect((await renew(join(directory, ADMIN), ...authority)).exitCode).toBe(7);
      expect(filesIn(directory)[ADMIN]).toBe(before);
      rmSync(join(directory, 'admin'), { recursive: true });
      expect(await renew(directory)).toMatchObject({ exitCode: 0, stderr: '' });
    });

    it.each([
      ['keyCompromise', 7],
      ['superseded', 0],
    ])(
      'that has an earlier certificate of a key for %s exits with %d',
      async (reason, exitCode) => {
        const directory = await shortLived();
        const [list, away] = [
          join(directory, 'authority/revoked.crl'),
          join(await tempDir(), 'list'),
        ];
        revoke(directory, reason);
        renameSync(list, away);
        expect((await renew(directory)).exitCode).toBe(0);
        renameSync(away, list);
        expect((await renew(directory)).exitCode).toBe(exitCode);
      },
    );

    it('that is damaged changes nothing', async () => {
      const directory = await shortLived();
      writeFileSync(join(directory, 'authority/revoked.crl'), 'cut');
      const before = filesIn(directory);
      const { exitCode, stderr } = await renew(directory);
      expect([exitCode, stderr]).toEqual([1, expect.stringContaining('revocation list')]);
      expect(filesIn(directory)).toEqual(before);
    });
  },
);
