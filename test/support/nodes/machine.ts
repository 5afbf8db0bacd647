import { once } from 'node:events';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { onTestFinished } from 'vitest';
import { binaryPath } from '../binary.js';
import { kubernetesProgram } from '../kubernetes-programs.js';
import { PATIENCE_MILLIS } from '../patience.js';
import { type RealRelease, realRelease } from '../real-programs.js';
import { tempDir } from '../temp-dir.js';
import { GaveUp, until } from '../until.js';

/*
 * Machines on which commands run with the paths of the guides. Each has its own host name, and
 * temporary directories as /etc and /var/lib. They share a private network that has only a
 * loopback interface, so they can reach nothing else. All ends with the running test.
 */

const ENTER = `mount --bind "$0/etc" /etc
mount --bind "$0/var/lib" /var/lib
hostname "$1"
shift
exec "$@"`;

export interface Service {
  log(): string;
  /** Waits for a condition, and fails with the log if the program ends first. */
  until(what: string, holds: () => Promise<boolean> | boolean): Promise<void>;
  /** Returns the exit code. */
  stop(signal?: NodeJS.Signals): Promise<number | undefined>;
}

/** Returns the path of a new network namespace. */
export async function privateNetwork(): Promise<string> {
  const script = 'ip link set lo up; echo; exec cat';
  const holder = execa('unshare', ['--net', 'sh', '-ec', script]);
  onTestFinished(async () => {
    holder.stdin.end();
    await holder;
  });
  await Promise.race([once(holder.stdout, 'data'), holder]);
  return `/proc/${holder.pid}/ns/net`;
}

export class Machine {
  readonly name: string;
  /** The directory that has the machine's `etc` and `var/lib`. Commands start in it. */
  readonly root: string;
  readonly #network: string;
  readonly #services: Service[] = [];

  private constructor(network: string, name: string, root: string) {
    this.#network = network;
    this.name = name;
    this.root = root;
  }

  /** Returns a machine on which only the programs are installed. By default, `etcd` is 3.6. */
  static async create(network: string, name: string, etcd?: RealRelease): Promise<Machine> {
    const machine = new Machine(network, name, await tempDir());
    onTestFinished(() => machine.powerOff());
    for (const path of ['etc/systemd/system', 'var/lib', 'bin', 'tmp'])
      await mkdir(join(machine.root, path), { recursive: true });
    await machine.write('/etc/passwd', `root:x:0:0::${machine.root}:/bin/sh\n`);
    await machine.write('/etc/hosts', `127.0.0.1 localhost ${name}\n`);
    await symlink(process.execPath, join(machine.root, 'bin/node'));
    await symlink(binaryPath('etcdkit'), join(machine.root, 'bin/etcdkit'));
    if (etcd !== undefined) await symlink(etcd.etcd, join(machine.root, 'bin/etcd'));
    return machine;
  }

  read(path: string): Promise<string> {
    return readFile(join(this.root, path), 'utf8');
  }

  async write(path: string, text: string): Promise<void> {
    await mkdir(dirname(join(this.root, path)), { recursive: true });
    await writeFile(join(this.root, path), text, { mode: 0o600 });
  }

  /** Runs shell commands, and returns all their output. Rejects if one fails. */
  async run(script: string): Promise<string> {
    return (await this.#spawn(script)).all;
  }

  /** Starts shell commands in the background. The last one needs `exec`, to get the signals. */
  start(script: string): Service {
    const child = this.#spawn(script);
    const ended = Promise.allSettled([child]);
    let log = '';
    child.all.on('data', (chunk) => {
      log += chunk;
    });
    const service: Service = {
      log: () => log,
      until: (what, holds) =>
        until(what, () => {
          if (child.nodeChildProcess.exitCode !== null)
            throw new GaveUp(`${script} has ended:\n${log}`);
          return holds();
        }),
      async stop(signal = 'SIGKILL') {
        child.kill(signal);
        await ended;
        return child.nodeChildProcess.exitCode ?? undefined;
      },
    };
    this.#services.push(service);
    return service;
  }

  async powerOff(): Promise<void> {
    await Promise.all(this.#services.splice(0).map((service) => service.stop()));
  }

  #spawn(script: string) {
    const { root, name } = this;
    const programs = [
      join(root, 'bin'),
      realRelease(6)?.directory,
      dirname(kubernetesProgram('kubeadm')),
    ];
    const env = {
      PATH: [...programs, process.env.PATH].join(':'),
      HOME: root,
      TMPDIR: join(root, 'tmp'),
      ETCDCTL_DIAL_TIMEOUT: `${PATIENCE_MILLIS}ms`,
      ETCDCTL_COMMAND_TIMEOUT: `${PATIENCE_MILLIS}ms`,
      // Collecting garbage less often saves CPU time.
      GOGC: '300',
    };
    const argv = [
      ...[`--net=${this.#network}`, 'unshare', '--mount', '--propagation=private', '--uts'],
      ...['sh', '-ec', ENTER, root, name, 'bash', '-e', '-o', 'pipefail', '-c', script],
    ];
    return execa('nsenter', argv, {
      cwd: root,
      env,
      extendEnv: false,
      all: true,
      stdin: 'ignore',
      forceKillAfterDelay: false,
    });
  }
}
