import { spawn, spawnSync } from 'node:child_process';
import type { Prometheus } from './prometheus.js';
import { stablePort } from './stable-port.js';
import { makeTempDir } from './temp-dir.js';
import { GaveUp, until } from './until.js';

export const hasVictoriaMetrics = spawnSync('victoria-metrics', ['--version']).error === undefined;

/**
 * Starts a real VictoriaMetrics, and waits until its queries see some samples.
 * @param lines in Prometheus' text format, with times in ms
 */
export async function startVictoriaMetrics(lines: readonly string[]): Promise<Prometheus> {
  const directory = await makeTempDir();
  const port = await stablePort();
  const url = `http://127.0.0.1:${port}`;
  const flags = [
    `-storageDataPath=${directory.path}`,
    `-httpListenAddr=127.0.0.1:${port}`,
    '-retentionPeriod=1200',
    '-memory.allowedBytes=200MB',
  ];
  const child = spawn('victoria-metrics', flags, { stdio: 'ignore' });
  const ended = new Promise((resolve) => child.once('close', resolve));
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await ended;
    await directory.remove();
  };
  const get = async (path: string) => (await fetch(url + path)).text();
  try {
    await until('VictoriaMetrics is ready', async () => {
      if (child.exitCode !== null) throw new GaveUp('VictoriaMetrics has ended');
      return (await get('/health')) === 'OK';
    });
    await fetch(`${url}/api/v1/import/prometheus`, { method: 'POST', body: lines.join('') });
    await until('the samples are stored', async () => {
      await get('/internal/force_flush');
      const rows = (await get('/api/v1/export?match[]={__name__=~".%2B"}&end=9999999999'))
        .trim()
        .split('\n');
      return rows.flatMap((row) => JSON.parse(row).timestamps).length === lines.length;
    });
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, url, stop };
}
