import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { stringify } from 'yaml';
import { type Figure, medianOf, plainFigure, type Target } from '../figures/results.js';
import { fillSettings, KEYS_PER_MEGABYTE } from '../harness/gigabyte.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool } from '../harness/tool-process.js';

const TARGET: Target = { most: 1.1 };
const PODS = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'];
const KUBECONFIGS = ['admin', 'super-admin', 'controller-manager', 'scheduler', 'kubelet'];
const PKI_FILES = 22;

/**
 * Measures what `--include-control-plane` adds to an encrypted backup of a real etcd. It uses zstd,
 * because the files count most in the fastest backup. The ratio is the median of pairs of runs.
 */
export async function includedFilesFigures(parts: BenchParts): Promise<Figure[]> {
  const { options, attempt, progress, tool } = parts;
  const pairs: { with: number; without: number }[] = [];
  await attempt('included-files', async () => {
    const server = await parts.create('etcd', 'included-files', ['--unsafe-no-fsync']);
    await server.start();
    await fillSettings(server.port, options.megabytes * KEYS_PER_MEGABYTE);
    const directory = join(parts.directory, 'included-files');
    const store = join(directory, 'store');
    const without = [
      ...['backup', 'run', `--to=${store}`, '--compression=zstd'],
      `--static-pod=${writeControlPlane(join(directory, 'etc/kubernetes'), server.port)}`,
      `--recipient=${await identityToRecipient(await generateX25519Identity())}`,
    ];
    const commands = { without, with: [...without, '--include-control-plane'] };
    const environment = {
      XDG_STATE_HOME: directory,
      TMPDIR: directory,
      NODE_EXTRA_CA_CERTS: undefined,
    };
    const measure = async (argv: readonly string[]): Promise<number> => {
      // Unchanged data would only be linked to the previous backup.
      rmSync(store, { recursive: true, force: true });
      execFileSync('sync', ['-f', directory]);
      return (await runTool(tool('ours', 'etcdkit'), argv, environment)).seconds;
    };
    // Fills the caches.
    await measure(commands.with);
    const sides = ['with', 'without'] as const;
    for (let run = 0; run < options.runs; run++) {
      const pair = { with: 0, without: 0 };
      for (const side of run % 2 === 0 ? sides : sides.toReversed())
        pair[side] = await measure(commands[side]);
      progress(
        `included-files: ${pair.with.toFixed(2)} s with, ${pair.without.toFixed(2)} s without`,
      );
      pairs.push(pair);
    }
    await parts.end(server);
    rmSync(directory, { recursive: true });
  });
  const figure = (side: 'with' | 'without', target?: Target): Figure => {
    const title = `encrypted backup of ${options.megabytes} MB, ${side} a control plane's files`;
    const samples = new Map([['ours', pairs.map((pair) => pair[side])] as const]);
    return plainFigure({ workload: 'included-files', title, unit: 's', target }, samples);
  };
  const ratio = medianOf(pairs.map((pair) => pair.with / pair.without));
  return [figure('without'), { ...figure('with', TARGET), ratio }];
}

/** Writes as many files as kubeadm does, of about their sizes. Returns the manifests' directory. */
function writeControlPlane(root: string, port: number): string {
  const write = (name: string, text: string): string => {
    const path = join(root, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
    return path;
  };
  const pem = (): string => randomBytes(1200).toString('base64');
  for (const name of KUBECONFIGS) write(`${name}.conf`, pem() + pem() + pem());
  const flags = Array.from(
    { length: PKI_FILES },
    (_, at) => `--pem-${String.fromCharCode(97 + at)}-file=${write(`pki/${at}.pem`, pem())}`,
  );
  for (const name of PODS) {
    const own = name === 'etcd' ? [`--listen-client-urls=http://127.0.0.1:${port}`] : [];
    const spec = { containers: [{ name, command: [name, ...own, ...flags] }] };
    write(`manifests/${name}.yaml`, stringify({ apiVersion: 'v1', kind: 'Pod', spec }));
  }
  return join(root, 'manifests');
}
