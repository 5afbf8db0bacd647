import { chmod, mkdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { startEtcd } from '../../../src/testing.js';
import type { Verdict } from '../../../src/tools/doctor/verdict.js';
import { TestAuthority } from '../../support/certificates.js';
import { type Flags, FORMS, stoppedMember } from './stopped-member.js';

const NOT_FOUND = expect.stringMatching(/; the cause was not found$/);

function changesOf(verdict: Verdict | undefined) {
  return verdict?.next.flatMap(({ change }) => change ?? []) ?? [];
}

/** Returns the flags after the changes of a verdict. */
function followed(flags: Flags, verdict: Verdict | undefined): Flags {
  const changed = { ...flags };
  for (const { setting, value } of changesOf(verdict)) {
    if (value === null) delete changed[setting];
    else changed[setting] = value;
  }
  return changed;
}

describe.each(Object.entries(FORMS))('settings as a %s', (_form, format) => {
  it.each<[string, (flags: Flags) => Flags, string]>([
    ['a heartbeat too slow for the election', () => ({ 'heartbeat-interval': '500' }), 'times'],
    ['a name that --initial-cluster lacks', () => ({ name: 'other' }), '--name'],
    [
      'a URL without a scheme',
      (flags) => ({ 'listen-peer-urls': String(flags['listen-peer-urls']).slice(7) }),
      'URL',
    ],
  ])('with %s are corrected in the line that has it', async (_, fault, words) => {
    const { flags, write, doctor } = await stoppedMember();
    const wrong = { ...flags, ...fault(flags) };
    const file = await write('etcd', format(wrong));
    const { first } = await doctor([`--settings=${file}`]);
    expect(first).toMatchObject({ id: 'settings-invalid', title: expect.stringContaining(words) });
    for (const { line, setting } of changesOf(first).filter(({ setting }) => setting in wrong)) {
      expect(format(wrong).split('\n')[(line ?? 0) - 1]).toContain(wrong[setting]);
    }
    await write('etcd', format(followed(wrong, first)));
    expect((await doctor([`--settings=${file}`])).first?.title).toEqual(NOT_FOUND);
  });

  it('keep their secrets, also in a file from Windows', async () => {
    const { flags, write, doctor } = await stoppedMember();
    const secrets = {
      'initial-cluster-token': 'hunter-1',
      'discovery-password': 'hunter-2',
      'discovery-user': 'root:hunter-3',
      'root-pasword': 'hunter-4',
      'discovery-endpoints': 'https://root:hunter-5@127.0.0.1:1',
    };
    const text = `\ufeff${format({ ...flags, ...secrets }).replaceAll('\n', '\r\n')}`;
    const { all } = await doctor([`--settings=${await write('etcd', text)}`]);
    expect(all).toContain(`"value": "${flags['initial-cluster']}"`);
    expect(all).not.toContain('hunter');
  });
});

describe('a manifest', () => {
  it.each([
    ['experimental-corrupt-check-time', '3.6.4', '3.7.1', ['corrupt-check-time']],
    ['enable-v2', '3.5.21', '3.6.4', []],
    ['tls-min-version', '3.5.8', '3.5.7', []],
  ])('has --%s with etcd %s, but not with %s', async (flag, has, lacks, successors) => {
    const { flags, write, doctor } = await stoppedMember();
    const value = { 'enable-v2': 'true', 'tls-min-version': 'TLS1.2' }[flag] ?? '1h';
    const examine = async (version: string) => {
      const file = await write('etcd.yaml', FORMS.manifest({ ...flags, [flag]: value }, version));
      return (await doctor([`--static-pod=${file}`])).first;
    };
    expect((await examine(has))?.title).toEqual(NOT_FOUND);
    const verdict = await examine(lacks);
    expect(verdict?.title).toBe(`m cannot start: etcd ${lacks} has no flag --${flag}`);
    expect(changesOf(verdict).map(({ setting }) => setting)).toEqual([flag, ...successors]);
  });

  it("may not give a real etcd one of etcdkit's flags", async () => {
    const { flags, write, doctor } = await stoppedMember();
    const text = FORMS.manifest({ ...flags, threads: '2' });
    const title = async (manifest: string) =>
      (await doctor([`--static-pod=${await write('etcd.yaml', manifest)}`])).first?.title;
    expect(await title(text)).toContain('has no flag --threads');
    expect(await title(text.replace('registry.k8s.io/etcd', 'etcdkit'))).toEqual(NOT_FOUND);
  });

  it('is examined although the certificates for the connection are unusable', async () => {
    const { root, flags, write, doctor } = await stoppedMember();
    const authority = new TestAuthority(root);
    const [one, other] = [authority.issue('one'), authority.issue('other')];
    const title = async (key: string) => {
      const text = FORMS.manifest({ ...flags, 'cert-file': one.certFile, 'key-file': key });
      const { verdicts, all } = await doctor([`--static-pod=${await write('etcd.yaml', text)}`]);
      expect(all).not.toContain(other.key.split('\n')[1]);
      return verdicts.find(({ id }) => id === 'file-unusable')?.title;
    };
    expect(await title(one.keyFile)).toBeUndefined();
    expect(await title(other.keyFile)).toContain('private key does not match public key');
    expect(await title(join(root, 'gone'))).toContain('does not exist');
  });

  it('names files by their place in its volumes, which its user must be able to read', async () => {
    const { root, flags, write, doctor } = await stoppedMember();
    const { keyFile } = new TestAuthority(root).issue('peer', { endsInMillis: 1e10 });
    await Promise.all([chmod(root, 0o777), chmod(keyFile, 0o600)]);
    const title = async (directory: string) => {
      const files = {
        'peer-cert-file': '/pki/peer.pem',
        'peer-key-file': `${directory}/peer-key.pem`,
      };
      const text = `${FORMS.manifest({ ...flags, 'data-dir': '/pki/m', ...files })}
    securityContext: {runAsUser: 54321}
    volumeMounts: [{name: pki, mountPath: /pki}]
  volumes: [{name: pki, hostPath: {path: ${root}}}]`;
      return (await doctor([`--settings=${await write('etcd.yaml', text)}`])).first?.title;
    };
    expect(await title(root)).toContain('is not in any volume of the pod');
    expect(await title('/pki')).toContain(`no permission to read ${keyFile}`);
    await chmod(keyFile, 0o644);
    expect(await title('/pki')).toEqual(NOT_FOUND);
  });

  it('may have a copy beside it that the kubelet runs', async () => {
    const { root, flags, write, doctor } = await stoppedMember();
    await mkdir(join(root, 'manifests'));
    for (const name of ['etcd.yaml', 'etcd.yaml.bak', '.etcd.yaml.old', 'etcd-events.yaml']) {
      await write(`manifests/${name}`, FORMS.manifest(flags));
    }
    const { notes } = await doctor([`--static-pod=${join(root, 'manifests')}`]);
    expect(notes).toEqual([expect.stringContaining('etcd.yaml.bak, and may run that')]);
  });

  it.each([
    ['kind: Pod\nspec:\n  containers:\n  - {image: nginx, command: [nginx]}', 'no etcd settings'],
    ['spec:\n  containers:\n\t- secret: hunter', 'line 3 is not YAML'],
    ['A=$B\n'.repeat(2001), 'more than 2000 variables'],
    ['x'.repeat(2 ** 21), 'is larger than 1 MiB'],
  ])('of no use is refused in one line (%#)', async (text, message) => {
    const { write, run } = await stoppedMember();
    const { stdout, stderr } = await run([`--settings=${await write('pod.yaml', text)}`]);
    expect([stdout, stderr]).toEqual(['', expect.stringContaining(message)]);
    expect(stderr).not.toContain('hunter');
  });
});

it('a unit has its variables, and those of its drop-ins, which must not repeat a flag', async () => {
  const { root, flags, write, doctor } = await stoppedMember();
  const variables = await write('default', `# ETCD_NAME=x\n${FORMS.variables(flags)}`);
  const unit = await write(
    'etcd.service',
    `[Service]\nEnvironment=ARGS=\nEnvironmentFile=-${variables}\nExecStart=/usr/bin/etcd $ARGS\n`,
  );
  expect((await doctor([`--settings=${unit}`])).first?.title).toEqual(NOT_FOUND);
  await mkdir(`${unit}.d`);
  await write('etcd.service.d/name.conf', '[Service]\nEnvironment="ARGS=--name m"\n');
  const { first } = await doctor([`--settings=${unit}`]);
  expect(first?.title).toContain('the variable ETCD_NAME conflicts with the flag --name');
  expect(changesOf(first)).toEqual([
    { setting: 'name', value: null, file: join(root, 'default'), line: 2 },
  ]);
  expect(first?.next.at(-1)?.command).toContain('systemctl restart etcd.service');
});

it('a variable that etcd does not know is a note, because etcd starts with it', async () => {
  const { flags, write, doctor } = await stoppedMember();
  const file = await write('etcd', FORMS.variables({ ...flags, datadir: '/x' }));
  const { first, notes } = await doctor([`--settings=${file}`]);
  expect(first?.title).toEqual(NOT_FOUND);
  expect(notes).toEqual([expect.stringMatching(/^etcd ignores ETCD_DATADIR \(.*line 8\)/)]);
});

it('a size or a time with a unit that etcd lacks is converted, not dropped', async () => {
  const { flags, write, doctor } = await stoppedMember();
  for (const [setting = '', given = '', value] of [
    ['quota-backend-bytes', '8GB', '8589934592'],
    ['auto-compaction-retention', '1d', '24h'],
  ]) {
    const file = await write('etcd', FORMS.variables({ ...flags, [setting]: given }));
    expect(changesOf((await doctor([`--settings=${file}`])).first)).toMatchObject([
      { setting, value },
    ]);
  }
});

it('a number for a string in a configuration file gets quotes, unless etcdkit reads it', async () => {
  const { root, flags, write, doctor } = await stoppedMember();
  const configure = (line: string) => write('etcd.yaml', FORMS.configuration(flags) + line);
  const file = await configure('auto-compaction-retention: 1');
  const examine = async (program: string) => {
    const unit = await write(
      'etcd.service',
      `[Service]\nExecStart=${program} --config-file ${file}`,
    );
    return (await doctor([`--settings=${unit}`])).first;
  };
  expect((await examine('etcdkit serve'))?.title).toEqual(NOT_FOUND);
  const advice = (await examine('etcd'))?.next[0]?.text ?? '';
  expect(advice).toMatch(/line 8, .* auto-compaction-retention as a string in quotes: "1"$/);

  const isRefused = async () =>
    (await doctor([`--settings=${file}`])).all.includes('cannot unmarshal');
  expect(await isRefused()).toBe(true);
  await configure(`auto-compaction-retention: ${advice.split(' ').at(-1)}`);
  expect(await isRefused()).toBe(false);

  await configure('auto-compaction-retention: 1');
  await (await startEtcd({ storage: { directory: join(root, 'm') }, flags: ['--name=m'] })).stop();
  expect(await isRefused()).toBe(false);
});

it('a key that only some releases refuse is not checked if the release is unknown', async () => {
  const { flags, write, doctor } = await stoppedMember();
  const file = await write(
    'etcd.yaml',
    FORMS.configuration({ ...flags, 'corrupt-check-time': '1h' }),
  );
  const { first } = await doctor([`--settings=${file}`]);
  expect(first?.title).toEqual(NOT_FOUND);
  expect(first?.evidence.join()).toMatch(/not checked in its settings: .*corrupt-check-time/);
});

it('a unit is refused for a switch with a separate value, and for a missing file of variables', async () => {
  const { root, flags, write, doctor } = await stoppedMember();
  const title = async (text: string) =>
    (await doctor([`--settings=${await write('etcd.service', text)}`])).first?.title;
  const oneLine = FORMS.unit({ 'auto-tls': 'true', ...flags }).replaceAll('\\\n', '');
  expect(await title(oneLine)).toContain('write --auto-tls=true');
  const named = (prefix: string) => `${FORMS.unit(flags)}EnvironmentFile=${prefix}${root}/gone\n`;
  expect(await title(named(''))).toContain('gone, does not exist');
  expect(await title(named('-'))).toEqual(NOT_FOUND);
});

describe('a member that has run', () => {
  async function withData() {
    const member = await stoppedMember();
    const directory = join(member.root, 'data');
    await (await startEtcd({ storage: { directory }, flags: ['--name=m'] })).stop();
    await rename(directory, join(member.root, 'm'));
    return member;
  }

  it('is not started on the directory "member" in its data directory', async () => {
    const { root, flags, write, doctor } = await withData();
    const text = FORMS.variables({ ...flags, 'data-dir': join(root, 'm', 'member') });
    const { first } = await doctor([`--settings=${await write('etcd', text)}`]);
    expect(changesOf(first)).toMatchObject([{ setting: 'data-dir', value: join(root, 'm') }]);
  });

  it('is not started with a --wal-dir that lacks its log', async () => {
    const { root, flags, write, doctor } = await withData();
    const text = FORMS.variables({ ...flags, 'wal-dir': join(root, 'log') });
    const { first } = await doctor([`--settings=${await write('etcd', text)}`]);
    expect(changesOf(first)).toMatchObject([{ setting: 'wal-dir', value: null }]);
  });

  it('is told to turn TLS off only as an alternative to a certificate', async () => {
    const { client, flags, write, doctor } = await withData();
    const url = client.replace('http', 'https');
    const text = FORMS.variables({
      ...flags,
      'listen-client-urls': url,
      'advertise-client-urls': url,
    });
    const { first } = await doctor([`--settings=${await write('etcd', text)}`]);
    expect(first?.next[0]?.text).toContain('set --cert-file and --key-file');
    expect(first?.next.filter(({ change }) => change)).toMatchObject([
      { optional: true },
      { optional: true },
    ]);
  });
});
