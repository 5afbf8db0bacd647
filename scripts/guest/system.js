/** What several trials do to the guest's system, and ask of it. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { CACHE, fromConda, run } from '../prerequisites.js';

/** Debian's own client, with patience for an emulated processor. */
export const ETCDCTL = '/usr/bin/etcdctl --dial-timeout=60s --command-timeout=120s';

/** Leaves a machine on which Debian's package has made neither a user nor a directory. */
export function removeDebianMember(machine) {
  return machine.run(
    'userdel etcd; rmdir /var/lib/etcd; rm /lib/systemd/system/etcd.service /etc/init.d/etcd',
  );
}

export function mountNew(machine, device, type, path) {
  return machine.show(`udevadm settle; mkfs.${type} -q ${device}; mkdir -p ${path}
    echo '${device} ${path} ${type} defaults 0 2' >>/etc/fstab
    systemctl daemon-reload; mount ${path}`);
}

/** Waits for the end of the boot. Each unit must then run, and must not have needed a second try. */
export async function expectStarted(machine, ...units) {
  const states = await machine.run(`systemctl is-system-running --wait >/dev/null ||
    systemctl --failed; systemctl show -p NRestarts -p ActiveState ${units.join(' ')}`);
  assert.equal(states, units.map(() => 'NRestarts=0\nActiveState=active').join('\n\n'));
}

export function valueAt(machine, key, flags = '') {
  return machine.show(`${ETCDCTL} ${flags} get ${key} --print-value-only`);
}

/** Returns the text of a file, such as a shell script, by its path from here. */
export const script = (name) => readFileSync(new URL(name, import.meta.url), 'utf8');

/** Returns the host's directory with the programs of Kubernetes. */
export function kubernetesDirectory() {
  const packages = ['kubernetes-server=1.34', 'kubernetes-client=1.34', 'kubernetes-helm'];
  return (
    process.env.ETCDKIT_KUBERNETES_BIN_DIR || join(fromConda('kubernetes-1.34', packages), 'bin')
  );
}

/** Returns the host's etcd 3.6 from the tests. Debian's is too old for the manifest of kubeadm. */
export function realEtcd() {
  const releases = '../../test/support/etcd-releases';
  run(fileURLToPath(new URL(`${releases}/build`, import.meta.url)), []);
  const [, version] = /etcd\/server\/v3 v(\S+)/.exec(script(`${releases}/3.6/go.mod`));
  return join(CACHE, `etcd-${version}`, 'etcd');
}
