/**
 * `node --expose-gc bench/server/start-stop.js [ROUNDS] [ETCD]`: starts and stops servers of
 * `etcdkit/testing` in this process, and prints their startup time, the startup time of a real
 * etcd, and the memory and handles that remain in use. Build the project first.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const ETCD_STARTS = 10;
const [rounds = '500', etcdProgram = '/usr/bin/etcd'] = process.argv.slice(2);

const began = performance.now();
const { startEtcd } = await import('etcdkit/testing');
const first = await startEtcd();
await put(first.url);
console.log(`first put after the import: ${millis(performance.now() - began)}`);
await first.stop();

const starts = [];
const step = Math.max(1, Math.floor(Number(rounds) / 5));
for (let round = 1; round <= Number(rounds); round++) {
  const started = performance.now();
  const etcd = await startEtcd();
  starts.push(performance.now() - started);
  await put(etcd.url);
  await etcd.stop();
  if (round % step === 0) report(round);
}
console.log(`median start: ${millis(median(starts))}`);

const real = [];
for (let round = 0; round < ETCD_STARTS; round++) real.push(await startRealEtcd());
console.log(`median start of ${etcdProgram}: ${millis(median(real))}`);

function report(round) {
  // The figures may include connections and timers of the last round, which are closed only in the
  // next turns of the event loop.
  globalThis.gc?.();
  const { heapUsed, rss, external } = process.memoryUsage();
  const megabytes = [heapUsed, external, rss].map((bytes) => (bytes / 2 ** 20).toFixed(1));
  const handles = process.getActiveResourcesInfo().length;
  console.log(
    `${round} rounds: heap, buffers, process ${megabytes.join(', ')} MiB; ${handles} handles`,
  );
}

/** Writes a key. It avoids `fetch`, which retains memory for each server that it contacts. */
function put(url) {
  return new Promise((resolve, reject) => {
    const call = request(`${url}/v3/kv/put`, { method: 'POST', agent: false }, (response) => {
      response.resume().once('end', resolve);
      if (response.statusCode !== 200) reject(new Error(`status ${response.statusCode}`));
    });
    call.once('error', reject).end('{"key":"YQ==","value":"MQ=="}');
  });
}

/** Returns the time from the start of the process to the first answered request. */
async function startRealEtcd() {
  const directory = mkdtempSync(join(tmpdir(), 'start-stop-'));
  const [client, peer] = [await freePort(), await freePort()].map(
    (port) => `http://127.0.0.1:${port}`,
  );
  const started = performance.now();
  const child = spawn(
    etcdProgram,
    [
      `--data-dir=${directory}`,
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=default=${peer}`,
    ],
    { stdio: 'ignore' },
  );
  const ended = new Promise((resolve, reject) => child.once('exit', resolve).once('error', reject));
  const isUp = () =>
    put(client).then(
      () => true,
      () => false,
    );
  while (!(await isUp()))
    await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, 2))]);
  const taken = performance.now() - started;
  child.kill();
  await ended;
  rmSync(directory, { recursive: true });
  return taken;
}

function freePort() {
  return new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address();
      server.close(() => resolve(port));
    });
  });
}

function median(values) {
  return values.sort((a, b) => a - b)[Math.floor(values.length / 2)];
}

function millis(value) {
  return `${value.toFixed(1)} ms`;
}
