/**
 * Kills QEMU while a member on ext4 and one on XFS are written to and backed up. The host keeps the
 * list of what was acknowledged. Both must start with every such write, and every reported backup
 * must restore. As a control, members with --unsafe-no-fsync must lose writes.
 *
 * A killed QEMU loses the guest's memory, and with it what a program has not synced. What the guest's
 * kernel has sent to a disk survives in the host's cache, flushed or not. So this can find a missing
 * fsync, but it is no power cut: no disk loses its cache, reorders writes or tears a sector.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { MachineEnded } from '../machine.js';
import { unitText } from '../manual.js';
import { ETCDCTL, expectStarted, mountNew } from '../system.js';

const PROGRAM = fileURLToPath(new URL('../../../bin/etcdkit.js', import.meta.url));
/** When to kill, in turn. A missing sync of a backup shows best right after its report. */
const MOMENTS = [
  { after: 'reported', maxMillis: 0 },
  { after: 'reported', maxMillis: 4000 },
  { after: 'begun', maxMillis: 6000 },
];
const MAX_OUTPUT_BYTES = 1 << 28;

export async function trial(machine, { kills }) {
  const members = Object.entries({ ext4: 12379, xfs: 22379 }).map(([name, port]) => ({
    name,
    port,
    unit: `etcd-${name}`,
    // Backups have a disk of their own, where the member's syncs cannot make up for a missing one.
    disks: [machine.addDisk(`data-${name}`), machine.addDisk(`backups-${name}`)],
    writes: [],
    backups: [],
  }));
  const units = members.map(({ unit }) => unit);
  const counts = () =>
    members
      .map((m) => `${m.name} ${m.writes.length} writes, ${m.backups.length} backups`)
      .join('; ');
  await machine.boot();
  await machine.write('/root/load.mjs', readFileSync(new URL('../load.js', import.meta.url)));
  for (const member of members) await setUp(machine, member);
  await machine.show(
    `systemctl enable ${units.join(' ')}; sync; systemctl start ${units.join(' ')}`,
  );

  for (let round = 1; round <= kills; round++) {
    const { after, maxMillis } = MOMENTS[(round - 1) % MOMENTS.length];
    const delay = Math.round(Math.random() * maxMillis);
    const order = round % 2 ? members : members.toReversed();
    await killUnderLoad(machine, order, `/${round}/`, after, delay);
    await machine.boot();
    await expectStarted(machine, ...units);
    const prefix = round === kills ? '/' : `/${round}/`;
    for (const member of members) assert.deepEqual(await lostWrites(machine, member, prefix), []);
    console.log(
      `  kill ${round}, ${delay} ms after a backup was ${after}: none lost of ${counts()}`,
    );
  }
  for (const member of members) await restoreBackups(machine, member);
  const result = `${kills} kills, every write is there and every backup restores (${counts()})`;
  return `${result}. ${await control(machine, members)}`;
}

/** Installs the manual's unit, with another directory and other ports. */
async function setUp(machine, { name, port, unit, disks }) {
  await mountNew(machine, disks[0], name, `/var/lib/${unit}`);
  await mountNew(machine, disks[1], name, `/backups/${name}`);
  await machine.run(`mkdir /backups/${name}/store`);
  const path = `/etc/systemd/system/${unit}.service`;
  const text = unitText('etcd.service').replace(/(?<=StateDirectory=|\/var\/lib\/)etcd/g, unit);
  await machine.write(path, text);
  const variables = [
    `ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:${port}`,
    `ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:${port}`,
    `ETCD_LISTEN_PEER_URLS=http://127.0.0.1:${port + 1}`,
    // So that starts depend on the database and the snapshots too, and not only on the log.
    'ETCD_SNAPSHOT_COUNT=50',
  ];
  await machine.write(`${path}.d/trial.conf`, `[Service]\nEnvironment=${variables.join(' ')}\n`);
}

async function killUnderLoad(machine, members, prefix, after, delayMillis) {
  const targets = members.map(({ name, port }) => `${name}:${port}`).join(' ');
  let timer;
  const record = (line) => {
    // The kill may cut off the last line.
    if (!/^\{"kind".*\}$/.test(line)) return;
    const event = JSON.parse(line);
    const member = members.find(({ name }) => name === event.member);
    if (event.kind === 'write') member.writes.push(event);
    if (event.kind === 'reported') member.backups.push(event);
    if (event.kind === after) timer = setTimeout(() => machine.kill(), delayMillis);
  };
  try {
    await machine.run(`/opt/etcdkit/node/node load.mjs ${prefix} ${targets}`, record);
  } catch (error) {
    if (!(error instanceof MachineEnded) || timer === undefined) throw error;
  } finally {
    clearTimeout(timer);
  }
  await machine.kill();
}

/** Returns the writes that the JSON of a `get` does not have, with their value and revision. */
function missingIn(answer, writes) {
  const hashOf = (value) => createHash('md5').update(value).digest('hex');
  const { kvs = [] } = JSON.parse(answer);
  const found = new Set(kvs.map((kv) => `${atob(kv.key)} ${kv.mod_revision} ${hashOf(kv.value)}`));
  return writes.filter(({ key, revision, hash }) => !found.has(`${key} ${revision} ${hash}`));
}

async function lostWrites(machine, { name, port, writes }, prefix) {
  const expected = writes.filter(({ key }) => key.startsWith(prefix));
  assert.notEqual(expected.length, 0, `${name} acknowledged no write`);
  const get = `${ETCDCTL} --endpoints=127.0.0.1:${port} get ${prefix} --prefix -w json`;
  return missingIn(await machine.run(get), expected);
}

/** Restores on the host, which is many times faster. */
async function restoreBackups(machine, { name, writes, backups }) {
  const cwd = machine.directory;
  const packed = await machine.run(`tar -c -C /backups ${name}/store | base64 -w 65536`);
  execFileSync('tar', ['-x'], { cwd, input: Buffer.from(packed, 'base64') });
  const etcdkit = (...argv) =>
    execFileSync(process.execPath, [PROGRAM, ...argv], { cwd, maxBuffer: MAX_OUTPUT_BYTES });
  const listed = String(etcdkit('backup', 'list', `${name}/store`, '-w', 'json'));
  for (const { file, revision } of backups) {
    assert.ok(listed.includes(file), `${file} is not listed`);
    etcdkit('backup', 'restore', `${name}/store/${file}`, '--data-dir=restored');
    const answer = etcdkit('get', '/', '--prefix', '--from=restored', '-w', 'json');
    const earlier = writes.filter((write) => write.revision <= revision);
    assert.deepEqual(missingIn(answer, earlier), [], `${file} lacks writes`);
    rmSync(join(cwd, 'restored'), { recursive: true });
  }
  if (backups.length > 0) etcdkit('backup', 'verify', `${name}/store`, '--all', '--drill');
  console.log(`  ${name}: ${backups.length} backups restored, compared and drilled`);
}

/** Shows that the trial notices members that do not sync. */
async function control(machine, members) {
  for (const { unit } of members) {
    const path = `/run/systemd/system/${unit}.service.d/control.conf`;
    await machine.write(path, '[Service]\nEnvironment=ETCD_UNSAFE_NO_FSYNC=true\n');
    await machine.run(`systemctl daemon-reload; systemctl restart ${unit}`);
  }
  await killUnderLoad(machine, members, '/control/', 'begun', 3000);
  await machine.boot();
  const harms = [];
  for (const member of members) {
    const state = `systemctl show -P SubState ${member.unit}`;
    await machine.until(`${state} | grep -E 'running|auto-restart|failed'`);
    const isRunning = (await machine.run(state)) === 'running';
    const lost = isRunning ? (await lostWrites(machine, member, '/control/')).length : undefined;
    assert.notEqual(lost, 0, `${member.name} lost nothing without syncs: the trial proves nothing`);
    harms.push(`${member.name} ${isRunning ? `loses ${lost} writes` : 'does not start'}`);
  }
  return `With --unsafe-no-fsync, ${harms.join(' and ')}`;
}
