/**
 * Records which metrics an etcd shows after a small load: name, type, label names and bucket bounds.
 *
 *     node scripts/record-metrics.js DIRECTORY OUTPUT
 *
 * DIRECTORY must contain `etcd`. test/fixtures/v3.7.1.metrics.txt was recorded from etcd 3.7.1. A
 * test runs this script with etcdkit's program and compares the two files.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, credentials } from '@grpc/grpc-js';

const START_ATTEMPTS = 200;

const [programs, output] = process.argv.slice(2);
if (programs === undefined || output === undefined) {
  console.error('usage: node scripts/record-metrics.js DIRECTORY OUTPUT');
  process.exit(2);
}

/** All started servers, so that they can be stopped if this script fails. */
const servers = [];
process.on('exit', () => {
  for (const server of servers) server.kill('SIGKILL');
});

const [alone, together] = await Promise.all([record(1), record(3)]);
writeFileSync(
  output,
  ['# one member', ...alone, '', '# only with three members', ...newIn(together, alone), ''].join(
    '\n',
  ),
);

function newIn(lines, known) {
  return lines.filter((line) => !known.includes(line));
}

/** Starts a cluster, applies the load, and returns one line for each metric of any member. */
async function record(size) {
  const directory = mkdtempSync(join(tmpdir(), 'record-metrics-'));
  const members = [];
  for (let index = 0; index < size; index++) {
    const client = `http://127.0.0.1:${await freePort()}`;
    members.push({ name: `m${index}`, client, peer: `http://127.0.0.1:${await freePort()}` });
  }
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join();
  const processes = members.map(({ name, client, peer }) =>
    spawn(
      resolve(programs, 'etcd'),
      [
        `--name=${name}`,
        `--data-dir=${name}`,
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--listen-peer-urls=${peer}`,
        `--initial-advertise-peer-urls=${peer}`,
        `--initial-cluster=${cluster}`,
        '--metrics=extensive',
      ],
      { cwd: directory, stdio: 'ignore' },
    ),
  );
  servers.push(...processes);
  try {
    const endpoints = members.map(({ client }) => client);
    await Promise.all(endpoints.map(untilServing));
    await applyLoad(endpoints);
    return await describeMetrics(endpoints);
  } finally {
    await Promise.all(processes.map(end));
    rmSync(directory, { recursive: true });
  }
}

/** Calls common methods on each member. One of the calls fails on purpose. */
async function applyLoad(endpoints) {
  const clients = endpoints.map(
    (endpoint) => new Client(new URL(endpoint).host, credentials.createInsecure()),
  );
  for (const client of clients) {
    await unary(client, 'Lease/LeaseGrant', { 1: 60, 2: 1234 });
    await unary(client, 'KV/Put', { 1: 'k', 2: 'v1' });
    await unary(client, 'KV/Put', { 1: 'leased', 2: 'v', 3: 1234 });
    await unary(client, 'KV/Put', { 1: 'k', 3: 77 }).catch(() => {});
    await unary(client, 'KV/Range', { 1: 'k' });
    const operations = [{ 2: { 1: 'k', 2: 'v2' } }, { 1: { 1: 'k' } }];
    await unary(client, 'KV/Txn', { 2: operations });
    await unary(client, 'KV/Txn', { 2: operations.slice(1) });
    await stream(client, 'Lease/LeaseKeepAlive', { 1: 1234 }, 1);
    // The first response says that the watcher was created, the second has the events.
    await stream(client, 'Watch/Watch', { 1: { 1: 'k', 3: 2 } }, 2);
    await unary(client, 'Lease/LeaseRevoke', { 1: 1234 });
    await unary(client, 'KV/DeleteRange', { 1: 'k' });
    for (const path of ['Cluster/MemberList', 'Maintenance/Alarm', 'Maintenance/HashKV']) {
      await unary(client, path, {});
    }
    await stream(client, 'Maintenance/Snapshot', {}, 1);
    await unary(client, 'Maintenance/Defragment', {});
  }
  await unary(clients[0], 'KV/Compact', { 1: 3, 2: 1 });
  for (const client of clients) client.close();
  for (const endpoint of endpoints) {
    for (const path of ['/health', '/livez', '/readyz']) await fetch(endpoint + path);
  }
}

function pass(bytes) {
  return bytes;
}

function unary(client, path, request) {
  return new Promise((done, fail) => {
    const answer = (error, response) => (error === null ? done(response) : fail(error));
    client.makeUnaryRequest(`/etcdserverpb.${path}`, pass, pass, encode(request), answer);
  });
}

/** Opens a stream, sends one request, and cancels the stream after that many responses. */
function stream(client, path, request, responses) {
  return new Promise((done, fail) => {
    const call = client.makeBidiStreamRequest(`/etcdserverpb.${path}`, pass, pass);
    let left = responses;
    call.on('data', () => {
      left--;
      if (left > 0) return;
      call.cancel();
      done();
    });
    call.on('error', fail);
    call.write(encode(request));
    // A server stream begins when the request is complete.
    if (path.startsWith('Maintenance/')) call.end();
  });
}

/** Encodes a message from its fields by number: texts, numbers below 2^31, messages, or lists. */
function encode(fields) {
  const parts = Object.entries(fields).flatMap(([number, value]) =>
    (Array.isArray(value) ? value : [value]).map((item) => {
      if (typeof item === 'number') return Buffer.from([number << 3, ...varint(item)]);
      const content = typeof item === 'string' ? Buffer.from(item) : encode(item);
      return Buffer.from([(number << 3) | 2, ...varint(content.length), ...content]);
    }),
  );
  return Buffer.concat(parts);
}

function varint(value) {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)];
}

async function describeMetrics(endpoints) {
  const lines = new Set();
  for (const endpoint of endpoints) {
    const text = await (await fetch(`${endpoint}/metrics`)).text();
    for (const line of families(text)) lines.add(line);
  }
  return [...lines].sort();
}

/** Returns `name type label,label bound,bound` for each metric of a scrape. */
function families(text) {
  const found = new Map();
  let family;
  for (const line of text.split('\n')) {
    const [, name, type] = /^# TYPE (\S+) (\S+)/.exec(line) ?? [];
    if (name !== undefined) {
      family = { name, type, labels: new Set(), bounds: new Set() };
      found.set(name, family);
    }
    if (line === '' || line.startsWith('#')) continue;
    for (const [, label, value] of line.matchAll(/[{,](\w+)="((?:[^"\\]|\\.)*)"/g)) {
      if (label === 'le') family.bounds.add(value);
      else family.labels.add(label);
    }
  }
  return [...found.values()].map(({ name, type, labels, bounds }) =>
    [
      name,
      type,
      [...labels].sort().join() || '-',
      ...(bounds.size > 0 ? [[...bounds].join()] : []),
    ].join(' '),
  );
}

async function untilServing(endpoint) {
  for (let attempt = 0; attempt < START_ATTEMPTS; attempt++) {
    const response = await fetch(`${endpoint}/health`).catch(() => undefined);
    if (response?.ok === true) return;
    await sleep(100);
  }
  throw new Error(`${endpoint} does not serve`);
}

function end(child) {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
  const ended = new Promise((done) => child.once('exit', done));
  child.kill('SIGKILL');
  return ended;
}

function freePort() {
  return new Promise((done, fail) => {
    const server = createServer();
    server.once('error', fail);
    server.listen(0, '127.0.0.1', () => {
      const { port } = server.address();
      server.close(() => done(port));
    });
  });
}
