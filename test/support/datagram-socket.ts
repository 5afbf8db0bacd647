import { setTimeout as sleep } from 'node:timers/promises';
import { onTestFinished } from 'vitest';

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOL_SOCKET = 1;
const SO_PASSCRED = 16;
const MSG_DONTWAIT = 0x40;
const CONTROL_HEADER_BYTES = 16;

/** A datagram, and the process id of its sender as reported by the kernel. */
export interface Datagram {
  readonly text: string;
  readonly pid: number;
}

/**
 * Receives datagrams on a Unix domain socket until the running test ends. A name that starts with
 * `@` is an abstract socket name.
 */
export async function datagramSocket(name: string): Promise<{ next(): Promise<Datagram> }> {
  // The package is optional. Importing it through a variable keeps TypeScript from requiring its
  // types.
  const optionalPackage = 'koffi';
  const { default: koffi } = await import(optionalPackage);
  const library = koffi.load(null);
  const vector = koffi.struct({ base: 'void *', length: 'size_t' });
  const header = koffi.struct({
    name: 'void *',
    nameLength: 'uint32_t',
    vectors: koffi.pointer(vector),
    count: 'size_t',
    control: 'void *',
    controlLength: 'size_t',
    flags: 'int',
  });
  const receive = library.func('recvmsg', 'intptr_t', ['int', koffi.pointer(header), 'int']);
  const socket: number = library.func('int socket(int, int, int)')(AF_UNIX, SOCK_DGRAM, 0);
  onTestFinished(() => void library.func('int close(int)')(socket));
  const on = Buffer.from([1, 0, 0, 0]);
  library.func('int setsockopt(int, int, int, void *, uint32_t)')(
    socket,
    SOL_SOCKET,
    SO_PASSCRED,
    on,
    on.length,
  );
  const path = name.startsWith('@') ? `\0${name.slice(1)}` : `${name}\0`;
  const address = Buffer.from(`\x01\0${path}`);
  const bound = library.func('int bind(int, void *, uint32_t)')(socket, address, address.length);
  if (bound !== 0) throw new Error(`cannot bind ${name}`);
  return {
    async next() {
      const text = Buffer.alloc(4096);
      const control = Buffer.alloc(64);
      for (;;) {
        const message = {
          name: null,
          nameLength: 0,
          vectors: [{ base: text, length: text.length }],
          count: 1,
          control,
          controlLength: control.length,
          flags: 0,
        };
        const length: number = receive(socket, message, MSG_DONTWAIT);
        if (length >= 0) {
          const pid = control.readInt32LE(CONTROL_HEADER_BYTES);
          return { text: text.toString('utf8', 0, length), pid };
        }
        await sleep(20);
      }
    },
  };
}
