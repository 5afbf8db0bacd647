import { spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stablePort } from './stable-port.js';
import { makeTempDir } from './temp-dir.js';
import { GaveUp, until } from './until.js';

export const hasPrometheus = spawnSync('prometheus', ['--version']).error === undefined;

export interface PrometheusOptions {
  /** The entries of `scrape_configs`. Prometheus begins to scrape 5 s after it is ready. */
  readonly scrapeConfigs?: readonly object[];
  /** May hold blocks that promtool has made. The caller removes it. Default: an empty one. */
  readonly storageDirectory?: string;
  readonly flags?: readonly string[];
}

export interface Prometheus {
  readonly port: number;
  /** `http://127.0.0.1:PORT`, even if the flags ask for TLS or a path prefix. */
  readonly url: string;
  stop(): Promise<void>;
}

/** Starts a real Prometheus, and waits until it answers queries. */
export async function startPrometheus(options: PrometheusOptions = {}): Promise<Prometheus> {
  const directory = await makeTempDir();
  const port = await stablePort();
  const configFile = join(directory.path, 'prometheus.yml');
  writeFileSync(configFile, JSON.stringify({ scrape_configs: options.scrapeConfigs ?? [] }));
  const argv = [
    `--config.file=${configFile}`,
    `--storage.tsdb.path=${options.storageDirectory ?? join(directory.path, 'data')}`,
    `--web.listen-address=127.0.0.1:${port}`,
    ...(options.flags ?? []),
  ];
  const child = spawn('prometheus', argv, { stdio: ['ignore', 'ignore', 'pipe'] });
  let log = '';
  const note = (text: unknown): void => {
    log += text;
  };
  child.on('error', note).stderr.on('data', note);
  const ended = new Promise((resolve) => child.once('close', resolve));
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await ended;
    await directory.remove();
  };
  try {
    // Unlike `/-/ready`, the log needs neither the path prefix nor the credentials of the flags.
    await until('Prometheus is ready', () => {
      if (child.exitCode !== null) throw new GaveUp(`Prometheus has ended: ${log}`);
      return log.includes('Server is ready to receive web requests');
    });
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, url: `http://127.0.0.1:${port}`, stop };
}
