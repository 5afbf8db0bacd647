import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { execa } from 'execa';
import { TestAuthority } from './certificates.js';
import { KubernetesApi } from './kubernetes-api.js';
import { kubernetesProgram } from './kubernetes-programs.js';
import { freePort } from './loopback.js';
import { makeTempDir } from './temp-dir.js';
import { GaveUp, until } from './until.js';

export { hasKubernetes, kubernetesProgram } from './kubernetes-programs.js';

/** Time limit of a hook that starts a control plane, on a busy machine. */
const CONTROL_PLANE_START_MILLIS = 5 * 60 * 1000;
const POLL_MILLIS = 250;
const LOG_TAIL_CHARACTERS = 16_384;

export interface ControlPlaneOptions {
  /** Client URLs of etcd, with the scheme. */
  readonly etcdUrls: readonly string[];
  /** The files with which the apiserver connects to etcd over mutual TLS. */
  readonly etcdTls?: { caFile: string; certFile: string; keyFile: string };
  /** Also runs a controller manager. Default: false. */
  readonly controllers?: boolean;
  readonly apiserverFlags?: readonly string[];
  readonly controllerFlags?: readonly string[];
}

interface KubectlResult {
  readonly code: number | undefined;
  readonly stdout: string;
  readonly stderr: string;
}

/** An apiserver on the loopback interface. It has no nodes, so pods stay pending. */
export interface ControlPlane {
  readonly url: string;
  /** Path of an administrator's kubeconfig. */
  readonly kubeconfig: string;
  readonly api: KubernetesApi;
  /** Runs kubectl. A failure is returned, not thrown. */
  kubectl(args: readonly string[], input?: string): Promise<KubectlResult>;
  /** Returns the last lines that the programs have logged. */
  log(): string;
  /** Ends the programs and removes their files. etcd keeps running. */
  stop(): Promise<void>;
}

/** Starts a control plane and waits until it serves, and until its controllers work. */
export async function startControlPlane(options: ControlPlaneOptions): Promise<ControlPlane> {
  const directory = await makeTempDir();
  const port = await freePort();
  const url = `https://127.0.0.1:${port}`;
  const authority = new TestAuthority(directory.path);
  const serving = authority.issue('apiserver');
  const accounts = authority.issue('service-accounts');
  // Without a common name there would be no user. Every user may do everything.
  const admin = authority.issue('admin', { commonName: 'admin' });
  const kubeconfig = join(directory.path, 'kubeconfig');
  writeFileSync(
    kubeconfig,
    JSON.stringify({
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': 'test',
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
      clusters: [
        { name: 'test', cluster: { server: url, 'certificate-authority': authority.caFile } },
      ],
      users: [
        {
          name: 'admin',
          user: { 'client-certificate': admin.certFile, 'client-key': admin.keyFile },
        },
      ],
    }),
  );
  const ca = readFileSync(authority.caFile, 'utf8');
  const api = new KubernetesApi(url, { ca, cert: admin.certificate, key: admin.key });
  const programs: Program[] = [];
  const plane: ControlPlane = {
    url,
    kubeconfig,
    api,
    async kubectl(args, input = '') {
      const own = [`--kubeconfig=${kubeconfig}`, `--cache-dir=${join(directory.path, 'cache')}`];
      const run = await execa(kubernetesProgram('kubectl'), [...own, ...args], {
        input,
        reject: false,
      });
      return { code: run.exitCode, stdout: run.stdout, stderr: run.stderr };
    },
    log: () => programs.map((program) => program.log()).join('\n'),
    async stop() {
      api.close();
      await Promise.all(programs.map((program) => program.kill()));
      await directory.remove();
    },
  };
  const untilFound = (path: string): Promise<void> =>
    until(
      `the apiserver has ${path}`,
      async () => {
        const ended = programs.find((program) => program.hasEnded());
        if (ended !== undefined) throw new GaveUp(`a program has ended: ${ended.log()}`);
        await sleep(POLL_MILLIS);
        const { status, body } = await api.send('GET', path);
        if (status !== 200) throw new Error(body);
        return true;
      },
      CONTROL_PLANE_START_MILLIS,
    );

  const tls = options.etcdTls;
  try {
    programs.push(
      startProgram(kubernetesProgram('kube-apiserver'), [
        `--etcd-servers=${options.etcdUrls.join(',')}`,
        ...(tls === undefined
          ? []
          : [
              `--etcd-cafile=${tls.caFile}`,
              `--etcd-certfile=${tls.certFile}`,
              `--etcd-keyfile=${tls.keyFile}`,
            ]),
        '--bind-address=127.0.0.1',
        `--secure-port=${port}`,
        // A loopback address cannot be the endpoint of the Service "kubernetes".
        '--advertise-address=127.0.0.1',
        '--endpoint-reconciler-type=none',
        `--tls-cert-file=${serving.certFile}`,
        `--tls-private-key-file=${serving.keyFile}`,
        `--client-ca-file=${authority.caFile}`,
        '--authorization-mode=AlwaysAllow',
        '--anonymous-auth=false',
        '--service-cluster-ip-range=10.96.0.0/16',
        '--service-account-issuer=https://kubernetes.default.svc',
        `--service-account-key-file=${accounts.certFile}`,
        `--service-account-signing-key-file=${accounts.keyFile}`,
        // It refuses pods until a controller has made the namespace's default account.
        ...(options.controllers ? [] : ['--disable-admission-plugins=ServiceAccount']),
        ...(options.apiserverFlags ?? []),
      ]),
    );
    await untilFound('/readyz');
    await untilFound('/api/v1/namespaces/default');
    if (!options.controllers) return plane;
    programs.push(
      startProgram(kubernetesProgram('kube-controller-manager'), [
        `--kubeconfig=${kubeconfig}`,
        '--bind-address=127.0.0.1',
        '--secure-port=0',
        '--leader-elect=false',
        `--root-ca-file=${authority.caFile}`,
        `--service-account-private-key-file=${accounts.keyFile}`,
        // The default is a system directory, which the program would create.
        `--flex-volume-plugin-dir=${join(directory.path, 'volume-plugins')}`,
        ...(options.controllerFlags ?? []),
      ]),
    );
    await untilFound('/api/v1/namespaces/default/serviceaccounts/default');
    return plane;
  } catch (error) {
    await plane.stop();
    throw error;
  }
}

interface Program {
  hasEnded(): boolean;
  log(): string;
  kill(): Promise<void>;
}

function startProgram(path: string, args: readonly string[]): Program {
  const child = spawn(path, args, {
    stdio: ['ignore', 'ignore', 'pipe'],
    // Collecting garbage less often saves CPU time.
    env: { GOGC: '300' },
  });
  let log = '';
  let hasEnded = false;
  child.stderr.on('data', (chunk: Buffer) => {
    log = (log + chunk.toString()).slice(-LOG_TAIL_CHARACTERS);
  });
  child.on('error', (error) => {
    log += error.message;
  });
  const killNow = (): boolean => child.kill('SIGKILL');
  process.once('exit', killNow);
  const ended = new Promise<void>((resolve) => {
    child.once('close', () => {
      hasEnded = true;
      process.off('exit', killNow);
      resolve();
    });
  });
  return {
    hasEnded: () => hasEnded,
    log: () => log,
    kill() {
      killNow();
      return ended;
    },
  };
}
