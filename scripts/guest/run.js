/**
 * Makes a Debian 12 from Debian's packages, boots it in QEMU, installs the archive and follows the
 * guides, whose commands `manual.js` reads from docs/.
 *
 *   node scripts/guest/run.js [TRIAL...]
 *     --archive FILE, --image FILE  use these instead of building them
 *     --work DIRECTORY              keep the disks there, and install an archive only once
 *     --kills N                     how often the trial `crashes` kills QEMU
 *     --inspect                     after a failure, run each line of the input in the guest
 *
 * Each trial is a file in trials/, which says what it checks. All together take about 110 minutes of
 * one core, half of them for `crashes` and a quarter for `rebuild`.
 *
 * The host must be Linux on x86-64 with qemu-system-x86, mmdebstrap, fakeroot and e2fsprogs. `pod`
 * also needs buildah and micromamba, `rebuild` micromamba and Go, and a user other than root
 * fakechroot. QEMU is an ordinary process, without KVM or a network device, and the guest's disks are
 * files that the host never mounts. The base system is kept in ~/.cache/etcdkit.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { cached, hasProgram, run } from '../prerequisites.js';
import { Machine } from './machine.js';
import { STEPS } from './manual.js';

const TRIALS = {
  units: () => import('./trials/units.js'),
  member: () => import('./trials/member.js'),
  recovery: () => import('./trials/recovery.js'),
  luks: () => import('./trials/luks.js'),
  crashes: () => import('./trials/crashes.js'),
  pod: () => import('./trials/pod.js'),
  rebuild: () => import('./trials/rebuild.js'),
};

const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url));
const hashOf = (data) => createHash('sha256').update(data).digest('hex').slice(0, 8);

// The handlers of `exit` stop QEMU and remove the disks.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));
try {
  await main();
} catch (error) {
  console.error(`guest: ${error.message}`);
  process.exitCode = 1;
}

async function main() {
  const { names, options } = readArguments();
  const work = resolve(options.work ?? mkdtempSync(join(tmpdir(), 'etcdkit-guest-')));
  if (options.work === undefined) process.on('exit', () => rmSync(work, { recursive: true }));
  mkdirSync(work, { recursive: true });
  const base = baseImage();

  async function withMachine(name, root, use) {
    console.log(`== ${name}`);
    const started = Date.now();
    const machine = new Machine(base, root, mkdtempSync(join(work, `${name}-`)));
    try {
      const result = await use(machine);
      console.log(`PASS ${name} (${Math.round((Date.now() - started) / 1000)} s): ${result}`);
    } catch (error) {
      console.log(`FAIL ${name}: ${error.stack}`);
      process.exitCode = 1;
      await explain(machine, options.inspect);
    } finally {
      await machine.kill();
      if (options.work === undefined) rmSync(machine.directory, { recursive: true });
    }
  }

  const archive = options.archive ?? buildArchive(work);
  const key = hashOf(base + STEPS.install + hashOf(readFileSync(archive)));
  const installed = join(work, `installed-${key}.img`);
  if (!existsSync(installed)) {
    await withMachine('install', join(base, 'root.img'), async (machine) => {
      await machine.bootWith([archive]);
      await machine.show(`uname -r; systemctl --version | sed 1q; ls /sys/class/net`);
      await machine.show(STEPS.install);
      await machine.shutDown();
      renameSync(machine.imageOf('root'), installed);
      return 'the archive runs on a machine without Node.js';
    });
    if (process.exitCode) return;
  }
  for (const name of names) {
    const { trial } = await TRIALS[name]();
    await withMachine(name, installed, (machine) => trial(machine, options));
  }
}

function readArguments() {
  const text = { type: 'string' };
  const { values, positionals } = parseArgs({
    options: { archive: text, image: text, work: text, kills: text, inspect: { type: 'boolean' } },
    allowPositionals: true,
  });
  const known = Object.keys(TRIALS);
  const unknown = positionals.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`"${unknown}" is none of ${known.join(', ')}`);
  const { kills = '30' } = values;
  if (!/^[1-9]\d*$/.test(kills)) throw new Error('--kills must be a positive number');
  if (process.platform !== 'linux' || process.arch !== 'x64') {
    throw new Error('run this on Linux for x86-64');
  }
  const missing = ['qemu-system-x86_64', 'mmdebstrap', 'fakeroot'].filter((p) => !hasProgram(p));
  if (missing.length > 0) throw new Error(`install ${missing.join(' and ')} first`);
  const names = positionals.length > 0 ? positionals : known;
  return { names, options: { ...values, kills: Number(kills) } };
}

function baseImage() {
  const script = pathOf('base-image.sh');
  return cached(`guest-${hashOf(readFileSync(script))}`, (directory) => {
    mkdirSync(directory);
    run('sh', [script, directory]);
  });
}

function buildArchive(work) {
  const archive = join(mkdtempSync(join(work, 'archive-')), 'etcdkit-guest-linux-x64.tar.gz');
  run(process.execPath, [pathOf('../archive.js'), '--to', archive]);
  return archive;
}

async function explain(machine, isInspected) {
  const log = join(machine.directory, 'console.log');
  if (!machine.isRunning) {
    if (existsSync(log)) console.log(readFileSync(log, 'utf8'));
    return;
  }
  await machine.show('journalctl -b -n 50 | cut -c 1-400');
  if (!isInspected) return;
  for await (const line of createInterface(process.stdin)) {
    await machine.show(line).catch((error) => console.log(error.message.split('\n')[0]));
  }
}
