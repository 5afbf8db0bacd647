import { endianness } from 'node:os';
import type { ExecaError } from 'execa';
import { loadCLibrary } from '../c-library.js';

/** The messages that a service sends to its service manager; see sd_notify(3). */
export type ServiceState = 'READY=1' | 'STOPPING=1';

/** Sends a message to the service manager. Rejects if that is not possible. */
export type NotifyServiceManager = (state: ServiceState) => Promise<void>;

/** Functions of the C library, needed because Node.js does not support Unix datagram sockets. */
interface SocketCalls {
  readonly socket: (domain: number, type: number, protocol: number) => number;
  readonly sendTo: (
    socket: number,
    message: Buffer,
    length: number,
    flags: number,
    address: Buffer,
    addressLength: number,
  ) => number;
  readonly close: (socket: number) => number;
}

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0o2000000;
const MSG_DONTWAIT = 0x40;
const MSG_NOSIGNAL = 0x4000;

/** Maximum length of a socket's name in bytes; see unix(7). */
const MAX_NAME_BYTES = 107;

/** Timeout for the program `systemd-notify`, in milliseconds. */
const PROGRAM_MILLIS = 5000;

/**
 * Returns a function that notifies systemd, which listens on the socket named in NOTIFY_SOCKET. A
 * name that begins with `@` denotes an abstract socket, which has no file.
 */
export function serviceManagerAt(socketName: string): NotifyServiceManager {
  return async (state) => {
    const calls = await socketCalls();
    if (calls !== undefined) send(calls, socketName, state);
    // systemd accepts messages from `systemd-notify` only if it runs as root, or if the unit has
    // NotifyAccess=all.
    else await runNotifyProgram(socketName, state);
  };
}

/** Returns undefined if this process cannot call the C library. */
async function socketCalls(): Promise<SocketCalls | undefined> {
  const calls = await loadCLibrary();
  if (calls === undefined) return undefined;
  const { library } = calls;
  return {
    socket: library.func('int socket(int domain, int type, int protocol)'),
    sendTo: library.func(
      'intptr_t sendto(int socket, const void *message, size_t length, int flags, const void *address, uint32_t address_length)',
    ),
    close: library.func('int close(int socket)'),
  };
}

function send(calls: SocketCalls, socketName: string, state: ServiceState): void {
  const address = socketAddress(socketName);
  const message = Buffer.from(state);
  const socket = calls.socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (socket < 0) throw new Error('cannot open a socket');
  try {
    const flags = MSG_DONTWAIT | MSG_NOSIGNAL;
    const sent = calls.sendTo(socket, message, message.length, flags, address, address.length);
    if (sent !== message.length) throw new Error(`cannot write to the socket ${socketName}`);
  } finally {
    calls.close(socket);
  }
}

/**
 * Encodes a `sockaddr_un`: the address family, followed either by the path and a zero byte, or by a
 * zero byte and the abstract name.
 */
function socketAddress(name: string): Buffer {
  const isAbstract = name.startsWith('@');
  if (!isAbstract && !name.startsWith('/'))
    throw new Error(`the name of the socket must begin with / or @: ${name}`);
  const bytes = Buffer.from(isAbstract ? `\0${name.slice(1)}` : `${name}\0`);
  if (bytes.length > MAX_NAME_BYTES + 1) throw new Error(`the name of the socket is too long`);
  const family = endianness() === 'LE' ? [AF_UNIX, 0] : [0, AF_UNIX];
  return Buffer.concat([Buffer.from(family), bytes]);
}

/** Few installations need this fallback, so execa is loaded only here. */
async function runNotifyProgram(socketName: string, state: ServiceState): Promise<void> {
  const { execa } = await import('execa');
  await execa('systemd-notify', [state], {
    env: { PATH: process.env.PATH, NOTIFY_SOCKET: socketName },
    extendEnv: false,
    stripFinalNewline: false,
    timeout: PROGRAM_MILLIS,
    // execa's clean-up would add signal handlers beside the server's, and would kill the program
    // before it has sent STOPPING=1 if the server stops quickly.
    cleanup: false,
  }).catch((error: ExecaError) => {
    // The server logs this message: why the program could not start, or else what it complained of.
    const couldNotStart = error.exitCode === undefined && error.signal === undefined;
    const complaint = `Command failed: ${error.command}\n${error.stderr}`;
    throw new Error(couldNotStart ? error.originalMessage : complaint, { cause: error });
  });
}
