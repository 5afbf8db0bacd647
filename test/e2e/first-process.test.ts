import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { binaryPath } from '../support/binary.js';
import { listenOnLoopback } from '../support/loopback.js';
import { PATIENT_COMMAND } from '../support/patience.js';

/** Options that run a command as the first process of a PID namespace, as in a container. */
const UNSHARE = ['--user', '--map-root-user', '--pid', '--fork', '--mount-proc', '--kill-child'];
const canUnshare = spawnSync('unshare', [...UNSHARE, 'true']).status === 0;

describe.skipIf(!canUnshare)('the first process of a container', () => {
  /** Accepts connections and never answers, so that commands wait. */
  let silent: Server;
  let endpoint = '';
  const directory = mkdtempSync(join(tmpdir(), 'first-process-'));

  beforeAll(async () => {
    silent = createServer((socket) => socket.on('error', () => undefined));
    endpoint = `127.0.0.1:${await listenOnLoopback(silent)}`;
  });

  afterAll(() => {
    silent.close();
    rmSync(directory, { recursive: true, force: true });
  });

  it.each<[NodeJS.Signals, string[]]>([
    ['SIGINT', ['watch', 'k']],
    ['SIGTERM', ['lease', 'keep-alive', '12']],
    ['SIGHUP', ['get', PATIENT_COMMAND, 'k']],
    ['SIGTERM', ['snapshot', 'save', PATIENT_COMMAND, join(directory, 'a.db')]],
  ])('is ended by %s when it runs %j', async (signal, argv) => {
    const connected = once(silent, 'connection');
    const command = [process.execPath, binaryPath('etcdctl'), `--endpoints=${endpoint}`, ...argv];
    const outer = spawn('unshare', [...UNSHARE, ...command], { stdio: 'ignore' });
    const ended = once(outer, 'exit');
    await connected;
    const children = readFileSync(`/proc/${outer.pid}/task/${outer.pid}/children`, 'utf8');
    const first = Number(children.trim());
    try {
      process.kill(first, signal);
      expect(await ended).toEqual([2, null]);
    } finally {
      outer.kill('SIGKILL');
    }
  });
});
