import { expect, it, onTestFinished } from 'vitest';
import { type LogFields, type Logger, silentLogger } from '../../src/base/logger.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { Client } from '../../src/client/client.js';
import { parseServerConfig } from '../../src/server/config/parse-server-config.js';
import { memoryPlatform, type ServerPlatform } from '../../src/server/platform.js';
import { type EtcdServer, startServer } from '../../src/server/server.js';
import { MemoryBackend, MemoryDisk } from '../../src/storage/backend/memory.js';
import { SimulatedFs } from '../support/simulated-fs.js';

const ANY_PORT = 'http://127.0.0.1:0';
const VALUE_BYTES = 10_000;
/** Enough free space for about a hundred values. */
const FREE_BYTES = 1_000_000;
const CLIENTS = 8;
const PATIENCE_MILLIS = 2000;

const bytes = (text: string): Buffer => Buffer.from(text);

/** A logger that records errors. */
function errorLogger(): { logger: Logger; errors: string[] } {
  const errors: string[] = [];
  const record = (message: string, fields?: LogFields): void => {
    errors.push(`${message}: ${String(fields?.error)}`);
  };
  const logger: Logger = {
    ...silentLogger,
    error: record,
    fatal: record,
    named: () => logger,
    at: () => logger,
  };
  return { logger, errors };
}

function start(
  platform: ServerPlatform,
  logger: Logger,
  onFatal: (error: unknown) => void,
): Promise<EtcdServer> {
  const flags = [
    `--listen-client-urls=${ANY_PORT}`,
    `--advertise-client-urls=${ANY_PORT}`,
    `--listen-peer-urls=${ANY_PORT}`,
  ];
  const parsed = parseServerConfig(flags, {}, () => '');
  if (parsed.kind === 'exit') throw new Error(parsed.stderr);
  return startServer({
    config: parsed.config,
    logger,
    platform,
    runtimeVersion: 'node',
    onFatal,
  });
}

it('a member stops with one clear error when the disk is full, and keeps all acknowledged writes', async () => {
  const fs = new SimulatedFs();
  const disk = new MemoryDisk();
  const platform: ServerPlatform = {
    ...memoryPlatform(),
    fs,
    openBackend: async () => new MemoryBackend({ disk, clock: nodeClock }),
  };
  const { logger, errors } = errorLogger();
  let end: (error: unknown) => void = () => {};
  const ended = new Promise<unknown>((resolve) => {
    end = resolve;
  });
  const server = await start(platform, logger, end);
  const client = new Client({ endpoints: [...server.clientAddresses] });
  onTestFinished(() => client.close());
  fs.limitSpace(FREE_BYTES);
  const acknowledged: string[] = [];
  const failures: unknown[] = [];
  const write = async (writer: number): Promise<void> => {
    for (let i = 0; ; i++) {
      const key = `${writer}/${i}`;
      try {
        // Until the deadline, the client retries a call that the server never received.
        const deadlineMillis = client.deadlineIn(PATIENCE_MILLIS);
        const request = { key: bytes(key), value: Buffer.alloc(VALUE_BYTES, 'v') };
        await client.kv.put(request, { deadlineMillis });
        acknowledged.push(key);
      } catch (error) {
        failures.push(error);
        return;
      }
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, (_, writer) => write(writer)));
  expect(failures).toHaveLength(CLIENTS);
  expect(String(await ended)).toContain('ENOSPC');
  await server.stop().catch((error: unknown) => expect(String(error)).toContain('ENOSPC'));
  expect(errors).toHaveLength(1);
  expect(errors[0]).toContain('ENOSPC');
  expect(acknowledged.length).toBeGreaterThan(10);

  fs.limitSpace(Number.POSITIVE_INFINITY);
  const again = await start(platform, silentLogger, () => {});
  onTestFinished(() => again.stop());
  const reader = new Client({ endpoints: [...again.clientAddresses] });
  onTestFinished(() => reader.close());
  const all = await reader.kv.range({ key: bytes('0'), rangeEnd: bytes('z'), keysOnly: true });
  const found = new Set(all.kvs.map(({ key }) => key.toString()));
  expect(acknowledged.filter((key) => !found.has(key))).toEqual([]);
});
