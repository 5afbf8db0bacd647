/** The unit and the certificates that `cluster init` writes. */
import assert from 'node:assert/strict';
import { STEPS } from '../manual.js';
import { ETCDCTL, expectStarted, removeDebianMember } from '../system.js';

export async function trial(machine) {
  const admin = `. my-cluster/admin/etcdctl.env; ${ETCDCTL}`;
  await machine.boot();
  await removeDebianMember(machine);
  // The unit starts /usr/local/bin/etcd.
  await machine.show('etcdkit link etcd');
  await machine.show('etcdkit cluster init a=127.0.0.1 --to my-cluster');
  await machine.show(`cd my-cluster/members\n${STEPS.startMember}`);
  await machine.until('systemctl is-active etcd');
  await machine.show(`${admin} put /trial kept`);
  await machine.reboot();
  await expectStarted(machine, 'etcd');
  assert.equal(await machine.show(`${admin} get /trial --print-value-only`), 'kept');
  const running = await machine.show('ps -o user=,exe= $(systemctl show -P MainPID etcd)');
  assert.match(running, /^etcd +\/opt\/etcdkit\//);
  return 'a member of cluster init serves with mutual TLS as the user etcd, also after a reboot';
}
