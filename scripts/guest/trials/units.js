/** The units of docs/examples: their users, a reboot, and the way back from what they stored. */
import assert from 'node:assert/strict';
import { copyUnits, prepareBackups, STEPS } from '../manual.js';
import { ETCDCTL, expectStarted, removeDebianMember, valueAt } from '../system.js';

const STORE = '/var/backups/etcd';

export async function trial(machine) {
  await machine.boot();
  await removeDebianMember(machine);
  await copyUnits(machine, 'etcd.service');
  await machine.show(STEPS.startSingle);
  await prepareBackups(machine);
  await machine.show(STEPS.startFollower);
  await machine.until(`journalctl -b -u etcd-follow | grep 'Storing all'`);
  await machine.show(STEPS.startTimer);
  await machine.show(`${ETCDCTL} put /trial/before reboot`);
  // A backup by hand must not stop the services.
  await machine.show(`etcdkit backup run --to ${STORE} --recipients-file recipients.txt
    etcdkit backup verify ${STORE} --identity key.txt --drill`);
  // As if the machine stayed off for hours: the timer must make up for it during the boot.
  await machine.show(`touch -d '3 hours ago' /var/lib/systemd/timers/stamp-etcd-backup.timer`);

  await machine.reboot();
  await expectStarted(machine, 'etcd');
  // A follower that comes up before the member fails, and is started again.
  await machine.until(`journalctl -b -u etcd-follow | grep 'Storing all'`);
  await machine.until(`journalctl -b -u etcd-backup | grep -E 'Finished|Failed'`);
  const log = await machine.show('journalctl -o cat -b -u etcd-backup');
  assert.match(log, /^Backup saved .*^Finished/ms);
  assert.equal(await valueAt(machine, '/trial/before'), 'reboot');
  assert.equal(await machine.show('stat -c %U /proc/$(systemctl show -P MainPID etcd)'), 'etcd');
  assert.equal(await machine.show('stat -c %a /var/lib/etcd'), '700');

  // Only the follower has this write.
  await machine.show(`${ETCDCTL} put /trial/after reboot`);
  await machine.until(`etcdkit get /trial/after --from ${STORE} --identity key.txt | grep reboot`);
  await machine.show(`etcdkit backup verify ${STORE} --identity key.txt --all --drill
    grep ^etcdkit_backup_restorable_until /var/lib/node_exporter/etcd-backup.prom`);

  await machine.show('systemctl kill -s KILL etcd');
  await machine.until('[ $(systemctl show -P NRestarts etcd) = 1 ] && systemctl is-active etcd');
  assert.equal(await valueAt(machine, '/trial/after'), 'reboot');
  const results = await machine.show(`systemctl stop etcd-follow etcd
    systemctl show -P Result etcd-follow etcd`);
  assert.match(results, /^success\s+success$/);
  return 'server, timer and follower run, also after a reboot; their backups restore';
}
