import { spawn } from 'node:child_process';
import { binaryPath } from './binary.js';

/** A proxy in its own process. */
export interface ProxyProcess {
  /** `127.0.0.1:PORT`. */
  readonly endpoint: string;
  /** Everything that the proxy has printed so far. */
  log(): string;
  /** Ends the process. @returns the signal or the exit code that ended it */
  stop(): Promise<NodeJS.Signals | number | null>;
}

/**
 * Starts bin/etcd.js as a proxy and waits until it is ready.
 * @param args the command and its flags, without `--listen-addr`
 * @throws Error with the proxy's output if the proxy exits first
 */
export async function startProxy(
  args: readonly string[],
  listenAddress = '127.0.0.1:0',
): Promise<ProxyProcess> {
  const child = spawn(
    process.execPath,
    [binaryPath('etcd'), ...args, `--listen-addr=${listenAddress}`],
    { stdio: ['ignore', 'pipe', 'pipe'], env: { PATH: process.env.PATH ?? '' } },
  );
  let output = '';
  const ended = new Promise<NodeJS.Signals | number | null>((resolve) =>
    child.once('close', (code, signal) => resolve(signal ?? code)),
  );
  const endpoint = await new Promise<string>((resolve, reject) => {
    const read = (chunk: Buffer): void => {
      output += chunk.toString();
      const ready =
        /"msg":"(?:ready to proxy client requests|started gRPC proxy)","address":"([^"]+)"/;
      const address = ready.exec(output)?.[1];
      if (address !== undefined) resolve(address);
    };
    child.stdout.on('data', read);
    child.stderr.on('data', read);
    ended.then((end) => reject(new Error(`the proxy ended with ${end}: ${output}`)), reject);
  });
  return {
    endpoint,
    log: () => output,
    stop() {
      child.kill('SIGTERM');
      return ended;
    },
  };
}
