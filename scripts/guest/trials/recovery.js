/** Debian's etcd, on a volume of its own, is restored and salvaged, and starts from Debian's unit. */
import assert from 'node:assert/strict';
import { STEPS } from '../manual.js';
import { ETCDCTL, expectStarted, mountNew } from '../system.js';

const DATA = '/var/lib/etcd/default';

export async function trial(machine) {
  const disk = machine.addDisk('data');
  await machine.boot();
  await mountNew(machine, disk, 'ext4', DATA);
  await machine.show(`chown etcd: ${DATA}; chmod 700 ${DATA}; systemctl enable --now etcd`);

  const saved = await write(machine, 'saved');
  await machine.show('etcdkit backup run --to backups');
  await write(machine, 'unwanted');
  await machine.show(STEPS.restoreInPlace);
  assert.deepEqual(await keys(machine), saved);

  const latest = await write(machine, 'later');
  let step = await damage(machine);
  const report = await machine.show(step('etcdkit salvage'));
  const [, install] =
    report.match(/^Put it in place.*\n +(.*)/m) ?? assert.fail('salvage prints no way to install');
  await machine.show(`${install}\nsystemctl start etcd`);
  assert.deepEqual(await keys(machine), latest);
  await expectAfterKill(machine, latest);

  // The doctor's last resort, among the remains of the first repair.
  step = await damage(machine);
  await machine.show(step('etcdkit snapshot restore').replace('BACKUP.db', 'backups/*.db.zst'));
  await machine.show(`${step('chown')}\nsystemctl start etcd`);
  assert.deepEqual(await keys(machine), saved);
  return "Debian's etcd has all keys after the guide's restore, the printed salvage and a kill, and the printed restore";
}

async function keys(machine) {
  return JSON.parse(await machine.run(`${ETCDCTL} get / --prefix -w json`)).kvs;
}

async function write(machine, name) {
  await machine.run(`for i in 1 2 3; do ${ETCDCTL} put /${name}/$i $RANDOM; done`);
  return keys(machine);
}

/** Returns a function that finds the doctor's last command with a given start. */
async function damage(machine) {
  await machine.show(`systemctl stop etcd
    dd if=/dev/zero of=${DATA}/member/snap/db bs=4096 count=2 conv=notrunc,fsync status=none
    if systemctl start etcd; then exit 1; fi
    systemctl stop etcd`);
  const advice = await machine.show(`etcdkit doctor ${DATA} || [ $? = 1 ]`);
  return (start) =>
    advice.split(/\n */).findLast((line) => line.startsWith(start)) ??
    assert.fail(`the doctor does not advise ${start}`);
}

/** The repair must also outlast a crash that follows it at once. */
async function expectAfterKill(machine, expected) {
  console.log('  (kill)');
  await machine.kill();
  await machine.boot();
  await expectStarted(machine, 'etcd');
  assert.deepEqual(await keys(machine), expected);
  assert.equal(await machine.show('find /var/lib/etcd -type f -empty ! -name "*.tmp"'), '');
  const facts = await machine.show(`mountpoint ${DATA}; ls -d ${DATA}/lost+found
    ps -o user=,exe= $(systemctl show -P MainPID etcd)`);
  assert.match(facts, /^etcd +\/usr\/bin\/etcd$/m);
}
