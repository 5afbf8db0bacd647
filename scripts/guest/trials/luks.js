/** The recipe for LUKS: what can be read in the disk images, and a boot without the key. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { copyUnits, prepareBackups, STEPS } from '../manual.js';
import { ETCDCTL, expectStarted, mountNew, removeDebianMember, valueAt } from '../system.js';

const VALUES = 10;

export async function trial(machine) {
  const secret = randomBytes(16).toString('hex');
  const write = `for i in $(seq ${VALUES}); do ${ETCDCTL} put /trial/$i ${secret}-$i-; done`;
  const [encrypted, plain] = [machine.addDisk('encrypted'), machine.addDisk('plain')];
  await machine.boot();
  await removeDebianMember(machine);
  await copyUnits(machine, 'etcd.service');

  // The control: the same unit writes the same values to a plain disk.
  await mountNew(machine, plain, 'ext4', '/var/lib/etcd');
  await machine.show(STEPS.startSingle);
  await machine.run(write);
  await machine.show(`systemctl stop etcd; umount /var/lib/etcd; sed -i '$d' /etc/fstab`);

  await machine.show(`DISK=${encrypted}\n${STEPS.encryptVolume}`);
  await machine.show(STEPS.startSingle);
  assert.equal(await valueAt(machine, '/trial/1'), '');
  await machine.run(write);
  await prepareBackups(machine);
  await machine.show(`${ETCDCTL} defrag; systemctl start etcd-backup; ls /var/backups/etcd/*.age`);
  await machine.reboot();
  await expectStarted(machine, 'etcd');
  assert.equal(await valueAt(machine, '/trial/1'), `${secret}-1-`);
  assert.equal(await machine.show('findmnt -no SOURCE /var/lib/etcd'), '/dev/mapper/etcd');

  // Without its volume, the member must not start an empty cluster on the system's disk.
  await machine.show(`rm /etc/cryptsetup-keys.d/etcd.key; sed -i '$s/$/,headless/' /etc/crypttab`);
  await machine.reboot();
  await machine.until(`journalctl -b -u etcd | grep 'Dependency failed'`);
  assert.equal(await machine.show('ls -A /var/lib/etcd; ! systemctl is-active etcd'), 'inactive');
  await machine.shutDown();

  const found = Object.fromEntries(
    ['plain', 'encrypted', 'root'].map((disk) => [disk, valuesIn(machine.imageOf(disk), secret)]),
  );
  assert.deepEqual(found, { plain: VALUES, encrypted: 0, root: 0 });
  return `of ${VALUES} values, the disk images show ${JSON.stringify(found)}; no start without the key`;
}

function valuesIn(image, secret) {
  const env = { ...process.env, LC_ALL: 'C' };
  // A disk has long runs of zeros and no lines. `tr` makes short lines of it.
  const script = `tr -s '\\0' '\\n' <"$0" | grep -aoE "$1-[0-9]+-"`;
  const { stdout, stderr } = spawnSync('bash', ['-c', script, image, secret], { env });
  assert.equal(String(stderr), '');
  return new Set(String(stdout).match(/\S+/g)).size;
}
