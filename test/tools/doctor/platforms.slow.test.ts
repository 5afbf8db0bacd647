import { mkdir, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { stringify } from 'yaml';
import Doctor from '../../../src/commands/doctor.js';
import { startEtcd } from '../../../src/testing.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { rejoinProcedure } from '../../../src/tools/doctor/rejoin-steps.js';
import type { SettingsFacts } from '../../../src/tools/doctor/start-facts.js';
import type { Step } from '../../../src/tools/doctor/verdict.js';
import { TestAuthority } from '../../support/certificates.js';
import { runCommand } from '../../support/run-command.js';
import { cluster, member, server } from './facts.js';
import { servingRun } from './server-logs.js';
import { type Flags, FORMS, stoppedMember } from './stopped-member.js';

const argvOf = (flags: Flags) => Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
const commandsOf = (steps: readonly Step[] = []) => steps.flatMap(({ command }) => command ?? []);
const IMAGE = 'quay.io/coreos/etcd:v3.5.21';

/** A stopped member whose data is in `ROOT/m`, or `/store` in a container. */
async function scene() {
  const stopped = await stoppedMember();
  const { root, flags, write, doctor } = stopped;
  const argv = argvOf({ ...flags, 'data-dir': '/store' });
  /** Writes the files, with `ROOT` and `FLAGS` replaced, and names the first to the doctor. */
  const examine = async (files: Readonly<Record<string, string | object>>) => {
    const paths: string[] = [];
    for (const [name, content] of Object.entries(files)) {
      const text = typeof content === 'string' ? content : stringify(content);
      await mkdir(join(root, name, '..'), { recursive: true });
      paths.push(
        await write(name, text.replaceAll('FLAGS', argv.join(' ')).replaceAll('ROOT', root)),
      );
    }
    const report = await doctor([`--settings=${paths[0]}`]);
    const { facts }: { facts: Facts } = JSON.parse(report.all.slice(report.all.indexOf('\n')));
    return { ...report, facts, settings: facts.settings?.[0] as SettingsFacts };
  };
  return { ...stopped, argv, examine };
}

const unit = (lines: string) => ({ 'store.service': `[Service]\n${lines}\n` });
const compose = (service: object) => ({
  'compose.yaml': {
    services: {
      web: { image: 'etcd-viewer' },
      db: { image: IMAGE, command: 'etcd FLAGS', ...service },
    },
  },
});
type Files = Record<string, string | object>;

describe('the data directory', () => {
  it.each<[string, Files]>([
    [
      'docker run -v',
      unit(`ExecStart=/usr/bin/docker run --rm --name etcd -v ROOT/m:/store:z ${IMAGE} etcd FLAGS`),
    ],
    [
      'podman run --mount',
      unit(`ExecStart=podman run --mount=type=bind,src=ROOT/m,dst=/store -it ${IMAGE} FLAGS`),
    ],
    [
      'a drop-in under /etc',
      {
        'usr/lib/systemd/system/store.service': '[Service]\nExecStart=etcd FLAGS',
        'etc/systemd/system/store.service.d/override.conf':
          '[Service]\nExecStart=\nExecStart=etcd FLAGS \\\n# moved\n --data-dir ROOT/m',
      },
    ],
    ['a shell', unit('ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) etcd FLAGS --data-dir=ROOT/m"')],
    [
      'systemctl cat',
      {
        listing:
          '# /lib/s.service\n[Service]\nExecStart=etcd FLAGS $MORE\n\n# /etc/s.service.d/a.conf\n[Service]\nEnvironment=MORE=--data-dir=ROOT/m',
      },
    ],
    [
      'EnvironmentFile with a wildcard',
      {
        ...unit('EnvironmentFile=ROOT/*.env\nEnvironment=MORE=\nExecStart=etcd FLAGS $MORE'),
        'a.env': 'MORE=--data-dir ROOT/m',
      },
    ],
    ['Compose with .env', { ...compose({ volumes: ['$BASE/m:/store'] }), '.env': 'BASE=.' }],
    [
      'an override of Compose',
      {
        ...compose({ volumes: ['./old:/store'] }),
        'compose.override.yaml': {
          services: { db: { volumes: [{ type: 'bind', source: './m', target: '/store' }] } },
        },
      },
    ],
    [
      'docker inspect',
      {
        'inspect.json': JSON.stringify([
          {
            Name: '/db',
            Config: {
              Image: IMAGE,
              Entrypoint: null,
              Cmd: ['etcd'],
              Env: ['ETCD_DATA_DIR=/store'],
            },
            Mounts: [{ Source: 'ROOT/m', Destination: '/store' }],
          },
        ]),
      },
    ],
  ])('is found through %s', async (_, files) => {
    const { root, examine } = await scene();
    await mkdir(join(root, 'm'));
    const { settings } = await examine(files);
    expect(settings).toMatchObject({ directory: join(root, 'm'), gaps: [], refusals: [] });
  });

  it.each<[string, Files]>([
    [
      'in a named volume',
      unit(`ExecStart=docker run --net=host -v data:/store ${IMAGE} etcd FLAGS`),
    ],
    ['in no volume', unit(`ExecStart=docker run --net=host ${IMAGE} etcd FLAGS`)],
    ['behind a shell', unit('ExecStart=/bin/sh -c ". /etc/site; exec etcd FLAGS"')],
    [
      'behind a script named etcd',
      { ...unit('ExecStart=ROOT/etcd FLAGS'), etcd: '#!/bin/bash\ndocker run' },
    ],
    ['under another root', unit('RootDirectory=ROOT\nExecStart=etcd FLAGS')],
    ['beside a copied Compose file', compose({ network_mode: 'host', volumes: ['./gone:/store'] })],
    [
      'whose WAL is in a named volume',
      compose({ command: 'etcd FLAGS --wal-dir=/wal', volumes: ['.:/store', 'wal:/wal'] }),
    ],
  ])('%s is not taken for empty', async (_, files) => {
    const { facts, omissions, first } = await (await scene()).examine(files);
    expect(facts.directories).toEqual([]);
    expect(omissions).toContainEqual(expect.stringContaining('the data directory in'));
    expect(first?.title).toMatch(/; the cause was not found$/);
  });
});

it.each([
  ['ExecStart=etcd FLAGS \\ \n --log-level=warn', 2, 'nothing after it'],
  ['ExecStart=etcd FLAGS\n --log-level=warn', 3, 'end the line above'],
  ['ExecStart=etcd \\\n FLAGS # note', 3, 'remove it'],
  ['ExecStart=etcd FLAGS\nExecStart=etcd FLAGS', 3, 'empty "ExecStart="'],
  ['Environment=L=warn\nExecStart=etcd FLAGS --log-level=$L', 3, '{L}'],
  ['EnvironmentFile=ROOT/exported\nExecStart=etcd FLAGS', 1, 'remove "export"'],
  ['EnvironmentFile=ROOT/commented\nExecStart=etcd FLAGS', 1, 'move the comment'],
])('a line that systemd takes otherwise than a shell is named: %j', async (lines, line, remedy) => {
  const files = { exported: 'export ETCD_METRICS=basic', commented: 'ETCD_LOG_LEVEL="warn" # a' };
  const { first } = await (await scene()).examine({ ...unit(lines), ...files });
  expect(first?.next[0]?.text).toContain(`line ${line}, `);
  expect(first?.next[0]?.text).toContain(remedy);
});

it.each([
  ['nice -n 5 etcd FLAGS', true],
  ['sh -c "etcd FLAGS"', true],
  ['sh -c "prepare; etcd FLAGS"', false],
  ['etcd FLAGS --name=%m', false],
  ['etcd FLAGS --enable-v2', false],
])('the settings of ExecStart=%s are listed as checked: %s', async (command, isChecked) => {
  const { first } = await (await scene()).examine(unit(`ExecStart=${command}`));
  const evidence = first?.evidence.join('\n') ?? '';
  expect(/^checked: its settings/m.test(evidence)).toBe(isChecked);
  expect(evidence.includes('not checked in its settings')).toBe(!isChecked);
});

it('a static pod may repeat a field, but not have a tab on an empty line', async () => {
  const { examine, argv } = await scene();
  const pod = `kind: Pod\nspec:\n  containers:\n  - command: [other]\n    command: ${JSON.stringify(['etcd', ...argv])}\n`;
  expect((await examine({ 'etcd.yaml': pod })).settings.misreadings ?? []).toEqual([]);
  const { settings } = await examine({ 'etcd.yaml': `${pod}\t\n` });
  expect(settings.misreadings).toMatchObject([
    { line: 6, problem: expect.stringContaining('tab') },
  ]);
});

it('the name of a copy is not taken for that of a unit', async () => {
  const { first } = await (await scene()).examine({
    'pasted.txt': '[Service]\nExecStart=etcd FLAGS',
  });
  expect(commandsOf(first?.next).join()).toMatch(/^(?=.*journalctl -u UNIT)(?=.*restart UNIT)/);
});

it('a damaged member of Compose is salvaged in place, and started by Compose', async () => {
  const { root, examine } = await scene();
  await (await startEtcd({ storage: { directory: join(root, 'm') }, flags: ['--name=m'] })).stop();
  await truncate(join(root, 'm/member/snap/db.lmdb'), 5000);
  const { verdicts } = await examine(compose({ volumes: [`\${VOLUMES:-.}/m:/store`] }));
  const steps = verdicts.find(({ id }) => id === 'data-damaged')?.next;
  expect(commandsOf(steps?.filter(({ optional }) => !optional))).toEqual([
    `docker compose -f ${root}/compose.yaml stop db`,
    `etcdkit salvage ${root}/m --to ${root}/m.new`,
    expect.stringContaining(`mv ${root}/m.new/member ${root}/m`),
    `docker compose -f ${root}/compose.yaml up -d --no-deps --force-recreate db`,
  ]);
});

describe('a removed member joins again', () => {
  const rejoin = (settings: SettingsFacts, peer: string) =>
    rejoinProcedure(
      cluster([server(1), server(2)], { settings: [settings] }),
      member(3, { peerUrls: [peer] }),
      undefined,
    ).steps;

  it.each([
    [
      'data-store-2',
      [
        'kubectl -n shop delete pvc data-store-2 --wait=false && kubectl -n shop delete pod store-2',
      ],
    ],
    ['shared-by-all', []],
  ])('in a StatefulSet with the claim %s', async (claimName, deletions) => {
    const { peer, examine } = await scene();
    const env = [
      { name: 'ETCD_NAME', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } },
      { name: 'IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } },
      { name: 'ETCD_INITIAL_ADVERTISE_PEER_URLS', value: peer.replace('127.0.0.1', '$(IP)') },
      { name: 'ETCD_DATA_DIR', value: '/store/data' },
    ];
    const pod = {
      metadata: {
        name: 'store-2',
        namespace: 'shop',
        ownerReferences: [{ kind: 'StatefulSet', name: 'store' }],
      },
      spec: {
        containers: [{ image: IMAGE, env, volumeMounts: [{ name: 'data', mountPath: '/store' }] }],
        volumes: [{ name: 'data', persistentVolumeClaim: { claimName } }],
      },
      status: { podIP: '127.0.0.1' },
    };
    const steps = rejoin((await examine({ 'pods.yaml': { items: [pod] } })).settings, peer);
    expect(commandsOf(steps)).toEqual([
      expect.stringContaining(`member add store-2 --peer-urls=${peer}`),
      ...deletions,
    ]);
    expect(JSON.stringify(steps)).not.toContain('pods.yaml');
  });

  it('by itself under k3s, whose generated file nobody is told to edit', async () => {
    const { flags, peer, examine } = await scene();
    const directory = 'k3s/server/db/etcd';
    const text = FORMS.configuration({
      ...flags,
      'data-dir': `ROOT/${directory}`,
      'heartbeat-interval': '500',
    });
    const { first, settings } = await examine({ [`${directory}/config`]: text });
    expect(first?.next[0]?.text).toBe(
      'In "etcd-arg" in /etc/rancher/k3s/config.yaml, add election-timeout=5000',
    );
    const steps = JSON.stringify([first?.next, rejoin(settings, peer)]);
    expect(steps).toContain('systemctl stop k3s');
    expect(steps).not.toMatch(/etcd\/config|member add/);
  });
});

it.each([
  ['pki/etcd/server.crt', FORMS.manifest, /^kubeadm certs renew etcd-server --cert-dir=/],
  ['ssl/member.crt', FORMS.manifest, /^openssl .*member\.crt/],
  ['ssl/member.crt', FORMS.unit, /^openssl .*member\.crt/],
])(
  'a certificate of etcd-ca at %s is renewed by whatever has made it (%#)',
  async (path, form, command) => {
    const { root, flags, examine } = await scene();
    const { certificate, keyFile } = new TestAuthority(root, 'etcd-ca').issue('m', {
      endsInMillis: 1e8,
    });
    const settings = form({ ...flags, 'cert-file': `ROOT/${path}`, 'key-file': keyFile });
    const { verdicts } = await examine({ settings, [path]: certificate });
    const steps = verdicts.find(({ id }) => id === 'certificate-expires')?.next;
    expect(commandsOf(steps)).toEqual([expect.stringMatching(command)]);
  },
);

it('a file that is not understood does not stop the examination, but leaves it incomplete', async () => {
  const { write, doctor, client } = await scene();
  const etcd = await startEtcd({
    flags: [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`],
  });
  onTestFinished(() => etcd.stop());
  const { all, omissions } = await doctor([
    `--settings=${await write('values.yaml', 'replicas: 3')}`,
  ]);
  expect(omissions).toContainEqual(
    expect.stringContaining('values.yaml contains no etcd settings'),
  );
  expect(all).toContain('"healthy":false');
});

it('a container with a healthy log is healthy, unless a published port is closed', async () => {
  const { write, client, peer } = await scene();
  const command = `etcd --name=m3 --listen-client-urls=${client.replace('127.0.0.1', '0.0.0.0')} --advertise-client-urls=${client}`;
  const verdicts = async (ports: readonly string[]) => {
    const file = await write('compose.yaml', stringify({ services: { db: { command, ports } } }));
    const argv = [`--settings=${file}`, '--log=-', '-w=json'];
    const { stdout } = await runCommand(Doctor, argv, { stdin: `${servingRun().join('\n')}\n` });
    return JSON.parse(stdout).verdicts;
  };
  expect(await verdicts([])).toEqual([]);
  expect(await verdicts([`${new URL(peer).port}:${new URL(client).port}`])).toMatchObject([
    {
      title: expect.stringContaining(peer),
      next: [{ command: expect.stringMatching(/^docker compose/) }],
    },
  ]);
});
