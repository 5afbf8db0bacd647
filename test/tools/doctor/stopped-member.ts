import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import Doctor from '../../../src/commands/doctor.js';
import type { Verdict } from '../../../src/tools/doctor/verdict.js';
import { freePort } from '../../support/loopback.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

export type Flags = Readonly<Record<string, string>>;

/** The kinds of files that have a member's settings. */
export const FORMS = {
  manifest: (flags: Flags, version = '3.5.21') =>
    [
      'apiVersion: v1',
      'kind: Pod',
      'spec:',
      '  containers:',
      `  - image: registry.k8s.io/etcd:${version}-0`,
      '    command:',
      '    - etcd',
      ...Object.entries(flags).map(([name, value]) => `    - --${name}=${value}`),
    ].join('\n'),
  unit: (flags: Flags) =>
    `[Service]\nExecStart=/usr/bin/etcd \\\n${Object.entries(flags)
      .map(([name, value]) => `  --${name} ${value}`)
      .join(' \\\n')}\nRestart=always\n`,
  variables: (flags: Flags) =>
    Object.entries(flags)
      .map(([name, value]) => `ETCD_${name.toUpperCase().replaceAll('-', '_')}="${value}"\n`)
      .join(''),
  configuration: (flags: Flags) =>
    Object.entries(flags)
      .map(([name, value]) => `${name}: ${value}\n`)
      .join(''),
};

/** Returns the sound settings of a lone member that has never run, and a doctor for it. */
export async function stoppedMember() {
  const root = await tempDir();
  const [client = '', peer = ''] = [await freePort(), await freePort()].map(
    (port) => `http://127.0.0.1:${port}`,
  );
  const flags: Flags = {
    name: 'm',
    'data-dir': join(root, 'm'),
    'listen-client-urls': client,
    'advertise-client-urls': client,
    'listen-peer-urls': peer,
    'initial-advertise-peer-urls': peer,
    'initial-cluster': `m=${peer}`,
  };
  const write = async (name: string, content: string | Buffer): Promise<string> => {
    await writeFile(join(root, name), content);
    return join(root, name);
  };
  const run = (argv: readonly string[], stdin = '') =>
    runCommand(Doctor, [`--endpoints=${client}`, PATIENT_COMMAND, ...argv], { stdin });
  const doctor = async (argv: readonly string[], stdin = '') => {
    const bundle = join(root, 'bundle.json');
    const { stdout, stderr } = await run([...argv, '-w=json', `--bundle=${bundle}`], stdin);
    if (stdout === '') throw new Error(stderr);
    const report: { verdicts: Verdict[]; omissions: string[]; notes?: string[] } =
      JSON.parse(stdout);
    return { ...report, first: report.verdicts[0], all: stdout + (await readFile(bundle, 'utf8')) };
  };
  return { root, client, peer, flags, write, run, doctor };
}
