import { readdir, readFile, readlink } from 'node:fs/promises';

/** The state `LISTEN` in /proc/net/tcp. */
const LISTENING = '0A';

interface Listener {
  readonly host: string;
  readonly port: number;
  /** As the links in /proc/PID/fd name it. */
  readonly socket: string;
}

/**
 * Returns the other addresses, as `host:port`, at which the process listens that listens on `port`.
 * Empty on other systems than Linux, and for a process that this user may not look into.
 * @param command only other processes whose command line matches are considered
 */
export async function listenersBeside(port: number, command: RegExp): Promise<string[]> {
  const { listeners = [] } = (await processAt(port, command)) ?? {};
  return listeners.filter((each) => each.port !== port).map((each) => `${each.host}:${each.port}`);
}

/**
 * Returns the process that listens on a port of this machine. Undefined on other systems than Linux,
 * and for a process that this user may not look into.
 */
export async function listeningProcess(
  port: number,
): Promise<{ readonly name: string; readonly id: number } | undefined> {
  const { id } = (await processAt(port, /./)) ?? {};
  if (id === undefined) return undefined;
  const name = await readFile(`/proc/${id}/comm`, 'utf8').catch(() => '');
  return name === '' ? undefined : { name: name.trimEnd(), id };
}

async function processAt(
  port: number,
  command: RegExp,
): Promise<{ readonly id: number; readonly listeners: readonly Listener[] } | undefined> {
  const listeners = [...(await listenersIn('tcp')), ...(await listenersIn('tcp6'))];
  const wanted = listeners.filter((each) => each.port === port);
  if (wanted.length === 0) return undefined;
  for (const id of await readdir('/proc')) {
    if (!/^\d+$/.test(id) || Number(id) === process.pid) continue;
    // A process may end at any time, and those of other users are closed to us.
    if (!command.test(await readFile(`/proc/${id}/cmdline`, 'latin1').catch(() => ''))) continue;
    const descriptors = await readdir(`/proc/${id}/fd`).catch(() => []);
    const links = descriptors.map((name) => readlink(`/proc/${id}/fd/${name}`).catch(() => ''));
    const sockets = new Set(await Promise.all(links));
    if (!wanted.some(({ socket }) => sockets.has(socket))) continue;
    return { id: Number(id), listeners: listeners.filter(({ socket }) => sockets.has(socket)) };
  }
  return undefined;
}

async function listenersIn(table: string): Promise<Listener[]> {
  const text = await readFile(`/proc/net/${table}`, 'latin1').catch(() => '');
  return text.split('\n').flatMap((line) => {
    const fields = line.trim().split(/\s+/);
    const [address = '', port = ''] = fields[1]?.split(':') ?? [];
    if (fields[3] !== LISTENING) return [];
    return {
      host: hostOf(address),
      port: Number.parseInt(port, 16),
      socket: `socket:[${fields[9]}]`,
    };
  });
}

/** The kernel prints an address as 32-bit words in the machine's byte order. */
function hostOf(hex: string): string {
  const words = Uint32Array.from(hex.match(/.{8}/g) ?? [], (word) => Number.parseInt(word, 16));
  const bytes = Buffer.from(words.buffer);
  if (bytes.every((byte) => byte === 0)) return '127.0.0.1';
  if (bytes.length === 4) return bytes.join('.');
  return `[${bytes.toString('hex').replace(/(.{4})(?!$)/g, '$1:')}]`;
}
