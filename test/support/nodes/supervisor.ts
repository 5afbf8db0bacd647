import { existsSync } from 'node:fs';
import { chmod, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { onTestFailed, onTestFinished } from 'vitest';
import { unitScript } from '../../docs/unit-script.js';
import { podScript } from './kubeadm-node.js';
import type { Machine, Service } from './machine.js';

/*
 * Stand-ins for systemd and the kubelet. They start and stop a machine's etcd as its unit or its
 * manifest says, and give the machine the `systemctl` or `crictl` with which the guides ask for it.
 * Unlike the real ones, they do not restart an etcd that has ended.
 */

const POLL_MILLIS = 50;
const LOG_TAIL_CHARACTERS = 3000;
/** Exists from the start of etcd until it has been stopped. */
const STARTED = '/var/lib/started';
/** The copy of the unit that `systemctl start` makes. */
const ACTIVE_UNIT = '/var/lib/active.service';

const SYSTEMCTL = `#!/bin/sh -e
case "$*" in
  daemon-reload) ;;
  'start --no-block etcd' | 'enable --now --no-block etcd')
    cp /etc/systemd/system/etcd.service ${ACTIVE_UNIT}.new
    mv ${ACTIVE_UNIT}.new ${ACTIVE_UNIT} ;;
  'stop etcd')
    rm -f ${ACTIVE_UNIT}
    while [ -e ${STARTED} ]; do sleep 0.05; done ;;
  *) echo "the stand-in lacks: systemctl $*" >&2; exit 1 ;;
esac
`;

const CRICTL = `#!/bin/sh -e
[ "$*" = 'ps --quiet --name ^etcd$' ] || { echo "the stand-in lacks: crictl $*" >&2; exit 1; }
if [ -e ${STARTED} ]; then echo 0123456789abc; fi
`;

export class Supervisor {
  readonly machine: Machine;
  #etcd: Service | undefined;
  #lastLog = (): string => '';
  #isEnded = false;

  private constructor(machine: Machine, path: string, scriptOf: (text: string) => string) {
    this.machine = machine;
    const watching = this.#watch(path, scriptOf);
    onTestFinished(() => {
      this.#isEnded = true;
      return watching;
    });
    onTestFailed(() => {
      console.error(`etcd of ${machine.name}:\n${this.#lastLog().slice(-LOG_TAIL_CHARACTERS)}`);
    });
  }

  static async systemd(machine: Machine): Promise<Supervisor> {
    await install(machine, 'systemctl', SYSTEMCTL);
    return new Supervisor(machine, ACTIVE_UNIT, scriptAsUser);
  }

  static async kubelet(machine: Machine): Promise<Supervisor> {
    await install(machine, 'crictl', CRICTL);
    return new Supervisor(machine, '/etc/kubernetes/manifests/etcd.yaml', podScript);
  }

  /** Ends etcd with SIGKILL. It stays down until it has been stopped and started. */
  async kill(): Promise<void> {
    await this.#etcd?.stop('SIGKILL');
  }

  /** Runs etcd for as long as a file exists. */
  async #watch(path: string, scriptOf: (text: string) => string): Promise<void> {
    const { machine } = this;
    while (!this.#isEnded) {
      const isWanted = existsSync(join(machine.root, path));
      if (isWanted && this.#etcd === undefined) {
        await machine.write(STARTED, '');
        this.#etcd = machine.start(scriptOf(await machine.read(path)));
        this.#lastLog = this.#etcd.log;
      } else if (!isWanted && this.#etcd !== undefined) {
        await this.#etcd.stop('SIGTERM');
        this.#etcd = undefined;
        await rm(join(machine.root, STARTED));
      }
      await sleep(POLL_MILLIS);
    }
  }
}

async function install(machine: Machine, name: string, script: string): Promise<void> {
  await machine.write(`bin/${name}`, script);
  await chmod(join(machine.root, 'bin', name), 0o755);
}

/** Runs etcd as the unit's `User`, so that a file with the wrong owner makes it fail. */
function scriptAsUser(unit: string): string {
  const [, user = 'root'] = /^User=(.*)$/m.exec(unit) ?? [];
  const [, state] = /^StateDirectory=(.*)$/m.exec(unit) ?? [];
  const setpriv = `setpriv --reuid=${user} --regid=${user} --clear-groups`;
  return [
    'cd /',
    ...(state ? [`install -d -o ${user} -g ${user} /var/lib/${state}`] : []),
    // The user may not enter the directory of the program, but can run the open file.
    unitScript(unit).replace(
      /^exec etcd\b/m,
      () => `exec 3<"$(command -v etcd)" ${setpriv} /dev/fd/3`,
    ),
  ].join('\n');
}
