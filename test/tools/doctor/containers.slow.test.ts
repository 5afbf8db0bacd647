/** What the doctor reads of a container is exact, or is named as not checked. */

import { chmod, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it, onTestFinished } from 'vitest';
import { stringify } from 'yaml';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import Doctor from '../../../src/commands/doctor.js';
import { SETTING_KNOWLEDGE } from '../../../src/server/config/check-settings.js';
import { startEtcd } from '../../../src/testing.js';
import { examineSettings } from '../../../src/tools/doctor/collect/settings/examine-settings.js';
import { readSettings } from '../../../src/tools/doctor/collect/settings/read-settings.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import type { Verdict } from '../../../src/tools/doctor/verdict.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';
import { cluster } from './facts.js';
import { stoppedMember } from './stopped-member.js';

const IMAGE = 'quay.io/coreos/etcd:v3.7.1';
const REQUEST = 'docker compose config';

/** A member whose data is at `/store` in its container, and the host's directory `shelf`. */
async function container() {
  const member = await stoppedMember();
  const flags = Object.entries({ ...member.flags, 'data-dir': '/store' });
  const command = ['etcd', ...flags.map(([name, value]) => `--${name}=${value}`)];
  const shelf = join(member.root, 'shelf');
  await mkdir(shelf, 0o755);
  const compose = async (service: object, more = ''): Promise<string> => {
    const text = stringify({ services: { db: { image: IMAGE, command, ...service } } });
    return `--settings=${await member.write('compose.yaml', text + more)}`;
  };
  const inspection = async (config: object, rest: object = {}): Promise<string> => {
    const mounts = [{ Source: shelf, Destination: '/store', RW: true }];
    const content = [
      { Config: { Image: IMAGE, Cmd: command, ...config }, Mounts: mounts, ...rest },
    ];
    return `--settings=${await member.write('inspect.json', JSON.stringify(content))}`;
  };
  return { ...member, command, shelf, compose, inspection };
}

describe('a healthy member in a container', () => {
  async function running() {
    const member = await container();
    const etcd = await startEtcd();
    onTestFinished(() => etcd.stop());
    const portOf = (url: string): number => Number(url.split(':').at(-1));
    const ids = async (...argv: string[]): Promise<string[]> => {
      const { stdout } = await runCommand(Doctor, [...argv, PATIENT_COMMAND, '-w=json']);
      return JSON.parse(stdout).verdicts.map(({ id }: Verdict) => id);
    };
    return { ...member, ids, etcd, outer: portOf(etcd.endpoint), inner: portOf(member.client) };
  }

  it('is found in a range of published ports', async () => {
    const { compose, ids, outer, inner } = await running();
    const ports = [
      `127.0.0.1:${outer - 1}-${outer}:${inner - 1}-${inner}`,
      { target: inner, published: inner, protocol: 'udp' },
    ];
    expect(await ids(await compose({ ports }))).toEqual([]);
  });

  it('is not called down if its port is unknown, and is found as the report says', async () => {
    const { compose, inspection, ids, etcd, outer, inner } = await running();
    for (const ports of [[], [inner], [`$PORT:${inner}`], [`${outer}-${outer + 9}:${inner}`]]) {
      expect(await ids(await compose({ ports })), String(ports)).toEqual(['incomplete']);
    }
    expect(await ids(await compose({}), `--endpoints=${etcd.endpoint}`)).toEqual([]);
    const bound = { [`${inner}/tcp`]: [{ HostIp: '0.0.0.0', HostPort: String(outer) }] };
    expect(
      await ids(await inspection({}, { Mounts: [], NetworkSettings: { Ports: bound } })),
    ).toEqual([]);
  });
});

describe('the output of `docker compose config` is asked for', () => {
  it.each<[object, string, boolean]>([
    [{}, '', false],
    [{ environment: { PRICE: '$$5', ETCD_CORS: null, ETCD_METRICS: '' } }, '', false],
    [{ environment: { ETCD_LOG_LEVEL: '$LEVEL' } }, '', true],
    [{ environment: ['ETCD_LOG_LEVEL'] }, '', true],
    [{ volumes: [`\${A:-\${BASE}}/shelf:/store`] }, '', true],
    [{ volumes: ['~/data:/store'] }, '', true],
    [{ env_file: [{ path: '.env', format: 'raw' }] }, '', true],
    [{ extends: { service: 'base' } }, '', true],
    [{}, 'include: [more.yaml]', true],
    [{}, '    ports: !reset []', true],
    [{}, '---\nservices: {db: {user: "1"}}', true],
  ])('with %j %j: %s', async (service, more, isAsked) => {
    const { compose, run, write } = await container();
    await write('.env', 'BASE=.');
    const { stdout, stderr } = await run([await compose(service, more)]);
    expect((stdout + stderr).includes(REQUEST), stdout + stderr).toBe(isAsked);
  });
});

it('a line of an env_file that is not understood is named, and not quoted', async () => {
  const { compose, run, write } = await container();
  await write('etcd.env', '# names\r\nA="x\r\ny"\r\n\r\nETCD_NAME "hunter2"\r\n');
  const { stdout } = await run([await compose({ env_file: ['etcd.env'] })]);
  expect(stdout).toMatch(/line 5 of \S*etcd.env/);
  expect(stdout).not.toContain('hunter2');
});

it.each(['ETCD_HEARTBEAT_INTERVAL: 900', `ETCD_HEARTBEAT_INTERVAL=\${BEAT:-100}`])(
  'a value of an env_file is checked: %s',
  async (line) => {
    const { compose, doctor, write } = await container();
    await write('.env', 'BEAT=900');
    await write('etcd.env', line);
    const { first } = await doctor([await compose({ env_file: 'etcd.env' })]);
    expect(first?.title).toContain('5 times');
  },
);

describe('etcd on the loopback of its container', () => {
  async function scene() {
    const member = await container();
    const ports = [`127.0.0.1:${new URL(member.client).port}:2379`];
    const firstFor = async (service: object) =>
      (await member.doctor([await member.compose({ command: undefined, ports, ...service })]))
        .first;
    return { ...member, firstFor };
  }

  it('is named with the file that was meant to prevent it, and the advice ends it', async () => {
    const { write, firstFor } = await scene();
    await write('member.yml', 'listen-client-urls: http://0.0.0.0:2379');
    const first = await firstFor({ volumes: ['./member.yml:/conf/member.yml'] });
    expect(first?.id).toBe('not-listening');
    expect(first?.evidence.join()).toContain('/conf/member.yml is mounted');
    const environment = first?.next.flatMap(
      ({ text, optional }) => (!optional && /add (ETCD_\S+)$/.exec(text)?.[1]) || [],
    );
    expect(environment).toHaveLength(2);
    expect((await firstFor({ environment }))?.id).toBe('no-answer');
  });

  it.each<[object, string]>([
    [{ ports: [], command: 'etcd --advertise-client-urls=http://192.0.2.9:2379' }, 'not-listening'],
    [
      {
        environment: { ETCD_INITIAL_CLUSTER: 'default=http://localhost:2380,b=http://localhost:2' },
        ports: [],
      },
      'not-listening',
    ],
    [{ ports: [] }, 'no fault'],
    [{ network_mode: 'host' }, 'no fault'],
    [{ image: 'example.com/own/etcd' }, 'no fault'],
    [{ image: 'bitnami/etcd' }, 'no fault'],
    [{ environment: ['ETCD_LISTEN_CLIENT_URLS'] }, 'no fault'],
  ])('with %j is %s', async (service, id) => {
    const { compose, root } = await container();
    await compose({ command: undefined, ports: ['2379:2379'], ...service });
    // Without the command, which would ask whatever has these addresses.
    const written = await readSettings(nodeFs, join(root, 'compose.yaml'), SETTING_KNOWLEDGE);
    const options = {
      fs: nodeFs,
      knowledge: SETTING_KNOWLEDGE,
      loggedVersion: undefined,
      omissions: new Set<string>(),
    };
    const settings = await Promise.all(written.map((each) => examineSettings(each, options)));
    expect(diagnose(cluster([], { settings }))[0]?.id ?? 'no fault').toBe(id);
  });
});

it.each<[object, string]>([
  [{ ETCD_LOG_LEVEL: '$LEVEL', ETCD_HEARTBEAT_INTERVAL: '500' }, '5 times'],
  [{ ETCD_LOG_FORMAT: `\${FORMAT:-json}`, ETCD_LOG_LEVEL: 'loud' }, 'unrecognized level'],
  [{ ETCD_AUTO_COMPACTION_MODE: '$MODE', ETCD_AUTO_COMPACTION_RETENTION: '1d' }, 'Retention'],
  [{ ETCD_LOG_LEVEL: '$LEVEL', ETCD_TRUSTED_CA_FILE: '/store/ca.pem' }, 'does not exist'],
  [{ ETCD_NAME: '$MAY_BE_EMPTY' }, 'cause was not found'],
  [{ ETCD_ELECTION_TIMEOUT: '$TIME', ETCD_HEARTBEAT_INTERVAL: '500' }, 'cause was not found'],
])('an unknown value hides only the faults that depend on it: %j', async (environment, title) => {
  const { compose, doctor } = await container();
  const { first } = await doctor([await compose({ environment, volumes: ['./shelf:/store'] })]);
  expect(first?.title).toContain(title);
});

describe('a mounted data directory', () => {
  it("that the container's user may not write to is named, in each kind of settings", async () => {
    const { compose, inspection, write, command, shelf, doctor } = await container();
    const unit = `[Service]\nExecStart=docker run -u 54321 -v ${shelf}:/store ${IMAGE} ${command.join(' ')}`;
    for (const settings of [
      await inspection({ User: '54321', Image: 'bitnami/etcd:3.5' }),
      await compose({ user: '54321:54321', volumes: ['./shelf:/store'] }),
      `--settings=${await write('db.service', unit)}`,
    ]) {
      await chmod(shelf, 0o755);
      const { first } = await doctor([settings]);
      expect(first).toMatchObject({ id: 'file-unusable', title: expect.stringContaining(shelf) });
      expect(first?.evidence.join()).toMatch(/not confirmed: .*54321/);
      await chmod(shelf, 0o777);
      expect((await doctor([settings])).first?.id).toBe('no-answer');
    }
  });

  it.skipIf(process.getuid?.() !== 0)('is usable after the printed command', async () => {
    const { inspection, doctor } = await container();
    const settings = await inspection({ User: '54321' });
    await execa('sh', ['-c', (await doctor([settings])).first?.next[0]?.command ?? 'false']);
    expect((await doctor([settings])).first?.id).toBe('no-answer');
  });

  it.each([{ user: 'etcd' }, { user: '54321', userns_mode: 'keep-id' }])(
    'is not checked with %j',
    async (service) => {
      const { compose, doctor } = await container();
      const { first } = await doctor([await compose({ ...service, volumes: ['./shelf:/store'] })]);
      expect(first?.evidence.join()).toContain('not checked in its settings: the permissions');
    },
  );

  it('must not be read-only, unlike other volumes', async () => {
    const { compose, inspection, shelf, doctor } = await container();
    const title = async (settings: string) => (await doctor([settings])).first?.title;
    const long = { type: 'bind', source: shelf, target: '/store', read_only: true };
    for (const volume of ['./shelf:/store:z,ro', long]) {
      expect(await title(await compose({ volumes: [volume] }))).toContain('read-only');
    }
    const mounts = [{ Source: shelf, Destination: '/store', RW: false }];
    expect(await title(await inspection({}, { Mounts: mounts }))).toContain('read-only');
    expect(await title(await compose({ volumes: ['./shelf:/store', '.:/pki:ro'] }))).toContain(
      'not found',
    );
  });
});
