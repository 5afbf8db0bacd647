import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { execa } from 'execa';
import { ServerProcess } from '../../bench/harness/server-process.js';
import { Client } from '../../src/client/client.js';

/** The writers: a prefix, the number of its keys, the size of a value, and the pause in ms. */
const WRITERS = [
  ['/registry/leases/kube-node-lease/node-', 200, 450, 20],
  ['/registry/pods/shop/web-', 100, 3000, 50],
  ['/registry/events/shop/web.', 1000, 600, 80],
  ['/app/settings/', 5, 40, 200],
] as const;
/** `top` shows the rates of the last ten seconds. */
const WATCH_MILLIS = 15_000;

/** Runs the built `top` in tmux on three members under load. Returns the screen with its colours. */
export async function captureTop(): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'etcdkit-top-'));
  const program = { command: process.execPath, args: ['bin/etcd.js'] };
  const members = await ServerProcess.createCluster(
    ['infra0', 'infra1', 'infra2'].map((name) => ({
      name,
      program,
      directory: mkdtempSync(join(directory, name)),
    })),
  );
  const endpoints = members.map(({ port }) => `127.0.0.1:${port}`);
  try {
    await Promise.all(members.map((member) => member.start()));
    const [screen] = await Promise.all([screenOf(endpoints, directory), load(endpoints)]);
    return screen;
  } finally {
    await Promise.all(members.map((member) => member.stop()));
    rmSync(directory, { recursive: true });
  }
}

async function screenOf(endpoints: readonly string[], directory: string): Promise<string> {
  const socket = ['-u', '-S', join(directory, 'tmux'), '-f', '/dev/null'];
  const env = { PATH: process.env.PATH ?? '', LANG: 'C.UTF-8' };
  const tmux = (...argv: string[]) =>
    execa('tmux', [...socket, ...argv], { env, extendEnv: false });
  const top = [process.execPath, 'bin/etcdkit.js', 'top', `--endpoints=${endpoints.join()}`];
  await tmux('new-session', '-d', '-x', '92', '-y', '16', ...top);
  try {
    await setTimeout(WATCH_MILLIS);
    const { stdout } = await tmux('capture-pane', '-p', '-e', '-N');
    if (!stdout.includes('/registry/')) throw new Error(`top shows no load:\n${stdout}`);
    return stdout;
  } finally {
    await tmux('kill-server');
  }
}

/** Writes and reads until shortly after the screen is captured. */
async function load(endpoints: readonly string[]): Promise<void> {
  const end = performance.now() + WATCH_MILLIS + 2000;
  const writers = WRITERS.map(async ([prefix, keys, bytes, pause], at) => {
    const client = new Client({ endpoints: [endpoints[at % endpoints.length] ?? ''] });
    try {
      for (let count = 0; performance.now() < end; count++) {
        const key = `${prefix}${count % keys}`;
        await client.put(key, 'x'.repeat(bytes));
        if (count % 2 === 0) await client.get(key);
        await setTimeout(pause);
      }
    } finally {
      client.close();
    }
  });
  await Promise.all(writers);
}
