import { execFile, execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { THIS_NODE } from '../../../src/cli/connection/static-pod.js';
import { readAtRestConfig } from '../../../src/tools/nodes/at-rest-keys.js';
import { storageSettingsIn } from '../../../src/tools/pods/node-layout.js';
import { put } from '../../commands/recovery/node.js';
import { TestAuthority } from '../../support/certificates.js';
import { hasKubernetes, kubernetesProgram } from '../../support/kubernetes-programs.js';
import { IS_EXHAUSTIVE, SEED } from '../../support/scale.js';
import { stablePort } from '../../support/stable-port.js';
import { tempDir } from '../../support/temp-dir.js';
import { type Edit, generatedEdits, KNOWN_EDITS } from './encryption-edits.js';

/* The real API server judges each edit of an EncryptionConfiguration, and we must agree. */

const API_SERVER = kubernetesProgram('kube-apiserver');
/** A run takes one in so many edits, and its seed says which. The full run takes all, in as many tests. */
const PARTS = 20;
const REFUSAL = /error while (parsing file|building transformers)/;

async function expectAgreement(editsFor: (socket: string) => readonly Edit[]): Promise<boolean[]> {
  const directory = await tempDir();
  const [config, absent] = [join(directory, 'enc.yaml'), join(directory, 'absent-tokens')];
  const { certFile, keyFile } = new TestAuthority(directory).issue('server');
  const version = execFileSync(API_SERVER, ['--version']).toString().trim().split(' ')[1];
  const ownFlags = [
    `--encryption-provider-config=${config}`,
    // The API server reads this right after the configuration, so it ends at once either way.
    `--token-auth-file=${absent}`,
    `--etcd-servers=unix://${directory}/etcd`,
    ...[
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      `--secure-port=${await stablePort()}`,
    ],
    ...[`--tls-cert-file=${certFile}`, `--tls-private-key-file=${keyFile}`],
    ...[`--service-account-key-file=${keyFile}`, `--service-account-signing-key-file=${keyFile}`],
    ...['--service-account-issuer=issuer', '--endpoint-reconciler-type=none'],
  ];
  const verdicts: boolean[] = [];
  for (const { title, text, flags = [] } of editsFor(join(directory, 'kms'))) {
    put(config, text);
    const args = [...ownFlags, ...flags];
    const { stderr } = await promisify(execFile)(API_SERVER, args).catch((ended) => ended);
    const isRefused = REFUSAL.test(stderr);
    expect(isRefused || stderr.includes(absent), stderr).toBe(true);

    const containers = [
      { image: `kube-apiserver:${version}`, command: ['kube-apiserver', ...args] },
    ];
    const manifest = put(
      join(directory, 'kube-apiserver.yaml'),
      JSON.stringify({ spec: { containers } }),
    );
    const settings = await storageSettingsIn(THIS_NODE, manifest);
    const ours = settings && (await readAtRestConfig(THIS_NODE, settings));
    const both = `${title}: ${ours?.refusal?.reason} / ${stderr.trim().split('\n').at(-1)}`;
    expect.soft(ours?.refusal?.isCertain, both).toBe(isRefused ? true : undefined);
    if (!isRefused) expect.soft(ours?.keys, both).toBeTypeOf('object');
    verdicts.push(isRefused);
  }
  return verdicts;
}

describe.skipIf(!hasKubernetes)(
  'an EncryptionConfiguration is refused exactly if the API server does',
  () => {
    it('after the usual slips', async () => {
      const isRefused = await expectAgreement(() => KNOWN_EDITS);
      expect(KNOWN_EDITS.flatMap(({ title }, at) => (isRefused[at] ? [] : title))).toEqual([
        'none',
        'JSON with such a line',
        'a merged field',
      ]);
    });

    const parts = IS_EXHAUSTIVE ? [...Array(PARTS).keys()] : [SEED % PARTS];
    it.each(parts)('after generated edits, part %d', async (part) => {
      const edits = (socket: string) =>
        generatedEdits(socket).filter((_, at) => at % PARTS === part);
      expect(await expectAgreement(edits)).toContain(true);
    });
  },
);
