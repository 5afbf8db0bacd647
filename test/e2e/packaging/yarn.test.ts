import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, inject, it } from 'vitest';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { tempDir } from '../../support/temp-dir.js';

it("the command and the library work under Yarn's Plug'n'Play", async () => {
  expect(inject('buildFailure')).toBe('');
  const [tools, cwd] = [await tempDir(), await tempDir()];
  const npm = async (...argv: string[]) =>
    (await execa('npm', [...argv, '--ignore-scripts'])).stdout;
  const filename = (await npm('pack', '--pack-destination', cwd)).split('\n').at(-1);
  await npm(
    'install',
    '--prefix',
    tools,
    '--no-audit',
    '--prefer-offline',
    '@yarnpkg/cli-dist@4.19.0',
  );
  const env = {
    YARN_NPM_REGISTRY_SERVER: await npm('config', 'get', 'registry'),
    YARN_GLOBAL_FOLDER: join(tools, 'global'),
    YARN_ENABLE_TELEMETRY: '0',
  };
  const yarn = async (...argv: string[]) =>
    (await execa(join(tools, 'node_modules/.bin/yarn'), argv, { cwd, env })).stdout;
  writeFileSync(join(cwd, 'package.json'), '{}');
  writeFileSync(join(cwd, 'yarn.lock'), '');
  await yarn('add', `etcdkit@file:./${filename}`);
  expect(existsSync(join(cwd, '.pnp.cjs'))).toBe(true);
  const put = ['etcdkit', 'put', 'a', '1', ...PATIENT_FLAGS];
  expect(await yarn('etcdkit', 'exec', '--auth', '--tls', ...put)).toBe('OK');
  await yarn(
    'node',
    '-e',
    "require('etcdkit/testing').startEtcd({ storage: 'disk' }).then((etcd) => etcd.stop())",
  );
});
