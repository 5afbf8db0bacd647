import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { JOURNAL_OUTPUT, type LogConfig } from '../../../../src/server/config/server-config.js';
import { openServerLog } from '../../../../src/server/logging/server-logger.js';
import { tempDir } from '../../../support/temp-dir.js';

const CONFIG: LogConfig = {
  level: 'debug',
  format: 'json',
  formatIsSet: false,
  outputs: [JOURNAL_OUTPUT],
  rotation: undefined,
};

/** Opens a socket that stands in for the systemd journal. */
async function startJournal() {
  const path = join(await tempDir(), 'stdout');
  const connections: Socket[] = [];
  let text = '';
  const server = createServer((socket) => {
    connections.push(socket);
    socket.on('data', (chunk) => {
      text += String(chunk);
    });
  });
  await new Promise<void>((resolve) => server.listen(path, resolve));
  const stop = (): void => {
    server.close();
    for (const connection of connections) connection.destroy();
  };
  onTestFinished(stop);
  return { path, stop, text: () => text };
}

function openLog(journalSocket: string, stderr: string[] = []) {
  return openServerLog(CONFIG, {
    clock: nodeClock,
    fs: nodeFs,
    stderr: (line) => void stderr.push(line),
    stdout: () => {},
    stderrIsTerminal: true,
    hasColours: true,
    journalSocket,
  });
}

it('the journal gets each line with its priority', async () => {
  const journal = await startJournal();
  const log = await openLog(journal.path);
  log.logger.debug('d');
  log.logger.info('i');
  log.logger.warn('w');
  log.logger.error('e');
  log.logger.fatal('f');
  await log.close();
  await expect.poll(journal.text).toMatch(/"f"}\n$/);
  const [identifier, unit, ...lines] = journal.text().trimEnd().split('\n');
  expect([identifier, unit, ...lines.slice(0, 5)]).toEqual(['etcd', '', '6', '1', '0', '0', '0']);
  const sent = lines.slice(5).map((line) => {
    const [, priority, json = ''] = /^<(\d)>(.*)$/.exec(line) ?? [];
    return [priority, JSON.parse(json).msg];
  });
  expect(sent).toEqual([
    ['7', 'd'],
    ['6', 'i'],
    ['4', 'w'],
    ['3', 'e'],
    ['2', 'f'],
  ]);
});

it('the log goes to stderr after the journal has stopped', async () => {
  const journal = await startJournal();
  const stderr: string[] = [];
  const log = await openLog(journal.path, stderr);
  journal.stop();
  await expect
    .poll(() => {
      log.logger.info('after the end');
      return stderr.join('');
    })
    .toContain('after the end');
  await log.close();
});

it('the log cannot be opened without a journal', async () => {
  const path = join(await tempDir(), 'none');
  await expect(openLog(path)).rejects.toThrow(/^can't find journal \(connect ENOENT /);
});
