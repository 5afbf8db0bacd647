/** What several trials do to the guest's system, and ask of it. */
import assert from 'node:assert/strict';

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
