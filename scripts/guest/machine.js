/** A guest in QEMU: emulated in software, without a network device, and reached through pipes. */
import { spawn } from 'node:child_process';
import { truncateSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { run } from '../prerequisites.js';

const AGENT = fileURLToPath(new URL('agent.sh', import.meta.url));
const DISK_BYTES = 1 << 30;
const STEP_TIMEOUT_MILLIS = 20 * 60_000;
/** Units that the trials do not need. Each slows the boot. */
const MASKED = `getty.target systemd-logind modprobe@.service dev-hugepages.mount dev-mqueue.mount
  sys-kernel-debug.mount sys-kernel-tracing.mount sys-kernel-config.mount systemd-binfmt
  sys-fs-fuse-connections.mount systemd-update-utmp systemd-update-utmp-runlevel
  systemd-user-sessions systemd-random-seed systemd-sysusers`.split(/\s+/);
const KERNEL_OPTIONS = [
  'panic=-1 console=ttyS0 quiet systemd.getty_auto=no',
  // With fixed addresses, QEMU translates the code of a program only once.
  'norandmaps mitigations=off init_on_alloc=0 audit=0 cryptomgr.notests no_timer_check tsc=reliable',
  ...MASKED.map((unit) => `systemd.mask=${unit}`),
].join(' ');

const optionValue = (text) => text.replaceAll(',', ',,');

/** The end of QEMU while the host waits for an answer. */
export class MachineEnded extends Error {}

export class Machine {
  #base;
  #disks = ['root'];
  #qemu;
  #ended;
  #lines;

  /**
   * @param base the directory of the kernel and its initrd
   * @param root the image of which the machine gets a copy
   * @param directory for the disks and the console's output
   */
  constructor(base, root, directory) {
    this.#base = base;
    this.directory = directory;
    run('cp', ['--sparse=always', '--reflink=auto', root, this.imageOf('root')]);
  }

  /** Copies a disk of the stopped machine over another. */
  copyDisk(from, to) {
    run('cp', ['--sparse=always', '--reflink=auto', this.imageOf(from), this.imageOf(to)]);
  }

  imageOf(disk) {
    return join(this.directory, `${disk}.img`);
  }

  /** Adds an empty disk for the next boot, and returns its path in the guest. */
  addDisk(name) {
    writeFileSync(this.imageOf(name), '');
    truncateSync(this.imageOf(name), DISK_BYTES);
    this.#disks.push(name);
    return `/dev/disk/by-id/virtio-${name}`;
  }

  /** Boots with a disk that is a tar archive of the host's files, and unpacks it into /root. */
  async bootWith(files) {
    const device = this.addDisk('files');
    const members = files.flatMap((file) => ['-C', dirname(resolve(file)), basename(file)]);
    run('tar', ['-chf', this.imageOf('files'), ...members]);
    await this.boot();
    await this.run(`udevadm settle; tar -xf ${device} --no-same-owner`);
    this.#disks.pop();
  }

  async boot() {
    const argv = [
      ['-nodefaults', '-no-user-config', '-nic', 'none', '-display', 'none', '-no-reboot'],
      ['-accel', 'tcg', '-cpu', 'Westmere', '-smp', '1', '-m', '2G'],
      ['-kernel', join(this.#base, 'vmlinuz'), '-initrd', join(this.#base, 'initrd')],
      ['-append', KERNEL_OPTIONS, '-serial', 'file:console.log', '-device', 'virtio-rng-pci'],
      ['-fw_cfg', `opt/agent,file=${optionValue(AGENT)}`, '-chardev', 'stdio,id=agent'],
      ['-device', 'virtio-serial-pci', '-device', 'virtserialport,chardev=agent,name=agent'],
      ...this.#disks.flatMap((name) => [
        ['-drive', `file=${name}.img,id=${name},format=raw,if=none`],
        ['-device', `virtio-blk-pci,drive=${name},serial=${name}`],
      ]),
    ].flat();
    const options = { cwd: this.directory, stdio: ['pipe', 'pipe', 'inherit'] };
    const qemu = spawn('qemu-system-x86_64', argv, options);
    const kill = () => qemu.kill('SIGKILL');
    process.on('exit', kill);
    this.#qemu = qemu;
    this.#ended = new Promise((done) => qemu.on('close', done)).then(() =>
      process.off('exit', kill),
    );
    this.#lines = createInterface(qemu.stdout)[Symbol.asyncIterator]();
    await this.#answer('boot');
  }

  /** Runs a script as root in `bash -e`, and returns both of its outputs. */
  run(script, onLine) {
    this.#qemu.stdin.write(`${Buffer.from(script).toString('base64')}\n`);
    return this.#answer(script, onLine);
  }

  /** Like `run`, and prints the script and its output. */
  show(script) {
    console.log(script.trim().replace(/^ */gm, '  $ '));
    return this.run(script, (line) => line && console.log(`    ${line}`));
  }

  /** Repeats a command until it succeeds. */
  until(command, seconds = 300) {
    return this.run(`until { ${command}; } >/run/last 2>&1; do
      [ $SECONDS -lt ${seconds} ] || { cat /run/last; exit 1; }; sleep 3; done`);
  }

  write(path, text) {
    const encoded = Buffer.from(text).toString('base64');
    return this.run(`mkdir -p ${dirname(path)}; base64 -d >${path} <<<${encoded}`);
  }

  async #answer(script, onLine) {
    const output = [];
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      this.#qemu.kill('SIGKILL');
    }, STEP_TIMEOUT_MILLIS);
    try {
      for (;;) {
        const { value: line, done } = await this.#lines.next();
        if (done) await this.#ended;
        if (isLate) throw new Error(`timed out: ${script}\n${output.join('\n')}`);
        if (done) throw new MachineEnded(`QEMU ended during: ${script}`);
        if (line === '@exit 0') return output.join('\n').trim();
        if (line.startsWith('@exit ')) throw new Error(`${line}: ${script}\n${output.join('\n')}`);
        output.push(line);
        onLine?.(line);
      }
    } finally {
      clearTimeout(timer);
    }
  }

  get isRunning() {
    return this.#qemu?.exitCode === null && this.#qemu.signalCode === null;
  }

  /** Loses the guest's memory, but nothing that the guest has sent to a disk. */
  async kill() {
    this.#qemu?.kill('SIGKILL');
    await this.#ended;
  }

  async shutDown() {
    try {
      await this.run('systemctl start --no-block poweroff.target; sleep infinity');
    } catch (error) {
      if (!(error instanceof MachineEnded)) throw error;
    }
    await this.#ended;
  }

  async reboot() {
    console.log('  (reboot)');
    await this.shutDown();
    await this.boot();
  }
}
