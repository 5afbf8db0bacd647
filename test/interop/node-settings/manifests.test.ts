import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { ToolError } from '../../../src/base/tool-error.js';
import { ConfigText } from '../../../src/tools/pods/config-text.js';
import { manifestRefusal } from '../../../src/tools/pods/manifest-refusal.js';
import { containersOf } from '../../../src/tools/pods/pod-spec.js';
import { put } from '../../commands/recovery/node.js';
import { hasKubernetes, kubernetesProgram } from '../../support/kubernetes-programs.js';
import { tempDir } from '../../support/temp-dir.js';

/* kubectl decodes a pod with the kubelet's libraries. We must refuse the same, and read the same. */

const HEAD = 'apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec:\n  containers:\n  - name: a\n';

/** The fields of a container, from the column of its `name`. */
const ACCEPTED = [
  'command:\t[a,\tb]\t# tabs within a line',
  'command: [\n"a",\n\t"b"\n]\n    args:\n    - |\n      text',
  'command: ["a\nb", \'c\nd\']',
  'command: ["a"]# comment',
  'command: ["it\\\'s"]',
  'command:\n    - a\n      \t\n    - b',
  'command:\n    - |\n      a\n      \tb',
  'command: [a]\n    command: [b]',
  'command: [a]\n    <<: {command: [b]}',
  '<<: {command: [b]}\n    command: [a]',
  'command: [1:30, 2024-01-31, "7"]\n    unknown: 7\n    resources: {limits: {cpu: 1}}',
];
const REFUSED = [
  'command: [a]\n\t',
  'command: [a]\n    \t# comment',
  'command:\n    - a\n\t\n    - b',
  'command:\n    -\ta',
  'command: [a\n\t, b]',
  'command:\n    - |\n      \ta',
  'command:\n    - |\n      a\n\t\n    - b',
  'command: [a]\n    ]\n    args: [b]',
  'command: [http://a/?b]',
  'command: &a.b [a]',
  'command: ["a\\/b"]',
  'command: [a] # \x1b',
  'resources: {limits:{}}',
  'command: [sleep, 7]',
  'command: a',
  'env: [{name: A, value: yes}]',
  'ports: [{containerPort: "80"}]',
  'livenessProbe: {httpGet: {port: 80, path: [a]}}',
];

async function commandsIn(fields: string) {
  const directory = await tempDir();
  const path = put(join(directory, 'pod.yaml'), `${HEAD}    ${fields}\n`);
  const args = ['set', 'env', '--local', `--filename=${path}`, 'B=b', '--output=json'];
  const real = await promisify(execFile)(kubernetesProgram('kubectl'), args, {
    env: { HOME: directory },
  }).then(
    ({ stdout }): string[] => JSON.parse(stdout).spec.containers[0].command,
    () => 'refused',
  );
  try {
    const manifest = new ConfigText(path, readFileSync(path));
    const command = containersOf(manifest.content)[0]?.command.map(({ text }) => text);
    return { real, ours: manifestRefusal(manifest) === undefined ? command : 'refused' };
  } catch (error) {
    if (!(error instanceof ToolError)) throw error;
    return { real, ours: 'refused' };
  }
}

describe.skipIf(!hasKubernetes)('a manifest', () => {
  it.each(ACCEPTED)('is read as Kubernetes reads it, with %j', async (fields) => {
    const { real, ours } = await commandsIn(fields);
    expect(real).toBeInstanceOf(Array);
    expect(ours).toEqual(real);
  });

  it.each(REFUSED)('is refused as by Kubernetes, with %j', async (fields) => {
    expect(await commandsIn(fields)).toEqual({ real: 'refused', ours: 'refused' });
  });
});
