import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

type ServerName = 's3-server' | 'gcs-server' | 'azurite';

const isCi = process.env.ETCDKIT_REQUIRE_PROGRAMS === '1';

function pathOf(name: ServerName): string {
  return fileURLToPath(new URL(`../../node_modules/.cache/${name}`, import.meta.url));
}

/** Whether a server exists, or can be built with Go 1.27. */
export function hasGoServer(name: ServerName): boolean {
  if (isCi || existsSync(pathOf(name))) return true;
  return Number(/ go1\.(\d+)/.exec(String(spawnSync('go', ['version']).stdout))?.[1]) >= 27;
}

/** Returns the path of a server. `.ci/run` prepares it; without that, this does. */
export async function preparedServer(name: ServerName): Promise<string> {
  const path = pathOf(name);
  if (!existsSync(path)) {
    await promisify(execFile)(fileURLToPath(new URL('prepare-server', import.meta.url)), [name]);
  }
  return path;
}

export interface ServerProcess {
  /** `http://127.0.0.1:PORT`. */
  readonly endpoint: string;
  stop(): Promise<void>;
}

/** Starts a server, and waits until it prints its address at the end of a line. */
export async function startServerProcess(
  program: string,
  argv: readonly string[] = [],
  env: Readonly<Record<string, string>> = {},
): Promise<ServerProcess> {
  const child = spawn(program, argv, { env, stdio: ['ignore', 'pipe', 'ignore'] });
  for await (const line of createInterface(child.stdout)) {
    const [, address] = /(?:^|listens on http:\/\/)(127\.0\.0\.1:\d+)$/.exec(line) ?? [];
    if (address !== undefined) return { endpoint: `http://${address}`, stop: () => stop(child) };
  }
  throw new Error(`${program} ended before it listened`);
}

async function stop(child: ChildProcess): Promise<void> {
  const ended = once(child, 'exit');
  if (child.kill('SIGKILL')) await ended;
}
