import { describe, expect, it } from 'vitest';
import { KNOWN_USES } from '../../../src/tools/nodes/needs/known-settings.js';
import { pathsIn } from '../../../src/tools/nodes/needs/named-files.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { hasKubernetes, kubernetesProgram } from '../../support/kubernetes-programs.js';
import { hasRealEtcd, REAL_ETCD } from '../../support/real-programs.js';
import { etcdSettings, kubernetesSettings } from './real-settings.js';
import { WITHOUT_PATHS } from './without-paths.js';

/*
 * If a release brings a new setting, read what it does. Then add it to `known-settings.ts` if its value
 * can have a path, and otherwise to `without-paths.ts`.
 */

const IS_LINUX = process.platform === 'linux';
/** Each program, with one of its flags and one field, which show that both were found. */
const PROGRAMS = [
  ['kube-apiserver', 'etcd-servers-overrides', 'kube-config-file'],
  ['kube-controller-manager', 'root-ca-file', 'leader-name'],
  ['kube-scheduler', 'write-config-to', 'scheduler-name'],
  ['kubelet', 'pod-manifest-path', 'static-pod-path'],
] as const;
/** Kubernetes and etcd have removed these settings, but nodes with older releases have them. */
const REMOVED = ['log-dir', 'log-file', 'log-output'];

function unclassified(settings: readonly string[]): string[] {
  return settings.filter((name) => KNOWN_USES.has(name) === WITHOUT_PATHS.has(name));
}

describeReleases('the settings of etcd', ALL_RELEASES, (release) => {
  it.skipIf(!IS_LINUX)('are all classified', async () => {
    const settings = await etcdSettings(release.etcd);
    expect(settings).toContain('peer-key-file');
    expect(unclassified(settings)).toEqual([]);
  });
});

describe.skipIf(!IS_LINUX || !hasKubernetes || !hasRealEtcd)('the settings of Kubernetes', () => {
  it('are all classified, and the table has no others', async () => {
    const real = new Set([...REMOVED, 'config-file', ...(await etcdSettings(REAL_ETCD))]);
    for (const [program, ...examples] of PROGRAMS) {
      const settings = await kubernetesSettings(kubernetesProgram(program));
      expect(settings, program).toEqual(expect.arrayContaining(examples));
      expect.soft(unclassified(settings), program).toEqual([]);
      for (const name of settings) real.add(name);
    }
    expect([...KNOWN_USES.keys()].filter((name) => !real.has(name))).toEqual([]);
  });
});

it('a setting without paths is not taken for a file that must exist', () => {
  const paths = pathsIn([...WITHOUT_PATHS].map((name) => [name, '/value']));
  expect(paths.filter(({ use }) => use === 'input')).toEqual([]);
});
