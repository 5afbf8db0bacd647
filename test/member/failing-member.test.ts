import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import type { FileHandle, Fs } from '../../src/base/platform/files/fs.js';
import type { LocalMember } from '../../src/member/local-member.js';
import { publish } from '../../src/member/publish.js';
import { PutRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { parseServerConfig } from '../../src/server/config/parse-server-config.js';
import type { ServerPlatform } from '../../src/server/platform.js';
import { memoryPlatform } from '../../src/server/platform.js';
import { type EtcdServer, startServer } from '../../src/server/server.js';
import { newDisks, startMember } from '../support/in-memory-member.js';

function put(member: LocalMember, key: string): Promise<unknown> {
  const request = PutRequest.create({ key: Buffer.from(key), value: Buffer.from('v') });
  return member.propose('put', request, PutRequest.encode(request).finish());
}

/** An in-memory platform whose log can be made to fail. */
function failingPlatform(): { platform: ServerPlatform; failFromNowOn: () => void } {
  const inner = memoryPlatform();
  let fails = false;
  const open: Fs['open'] = async (path, options) => {
    const file = await inner.fs.open(path, options);
    if (!path.includes('/wal')) return file;
    const write: FileHandle['write'] = (chunks, position) => {
      if (fails) return Promise.reject(new Error('EIO: i/o error, write'));
      return file.write(chunks, position);
    };
    return new Proxy(file, {
      get(target, name) {
        if (name === 'write') return write;
        const value = Reflect.get(target, name, target);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
  };
  const fs = new Proxy(inner.fs, {
    get(target, name) {
      if (name === 'open') return open;
      const value = Reflect.get(target, name, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  return {
    platform: { ...inner, fs },
    failFromNowOn: () => {
      fails = true;
    },
  };
}

function start(platform: ServerPlatform, onFatal: (error: unknown) => void): Promise<EtcdServer> {
  const parsed = parseServerConfig(
    [
      '--listen-client-urls=http://127.0.0.1:0',
      '--advertise-client-urls=http://127.0.0.1:0',
      '--listen-peer-urls=http://127.0.0.1:0',
    ],
    {},
    () => '',
  );
  if (parsed.kind === 'exit') throw new Error(parsed.stderr);
  return startServer({
    config: parsed.config,
    logger: silentLogger,
    platform,
    runtimeVersion: 'node',
    onFatal,
  });
}

describe('a member that fails or stops', () => {
  it('rejects waiting requests, and does not let them time out', async () => {
    const { platform, failFromNowOn } = failingPlatform();
    let ended: (error: unknown) => void = () => {};
    const end = new Promise((resolve) => {
      ended = resolve;
    });
    const { member } = await start(platform, ended);
    await put(member, 'before');
    failFromNowOn();
    const results = await Promise.allSettled([
      put(member, 'in flight'),
      put(member, 'with it'),
      end.then(() => put(member, 'after')),
      end.then(() => member.linearizableRead()),
    ]);
    expect(results.map((result) => result.status === 'rejected' && String(result.reason))).toEqual(
      Array.from({ length: 4 }, () => expect.stringContaining('server stopped')),
    );
    expect(String(await end)).toContain('EIO');
  });

  it('rejects its start with the cause', async () => {
    const { platform, failFromNowOn } = failingPlatform();
    // The first segment is written before the log is used; every later write fails.
    const rename = platform.fs.rename.bind(platform.fs);
    const fs = new Proxy(platform.fs, {
      get(target, name) {
        if (name === 'rename') {
          return async (from: string, to: string) => {
            await rename(from, to);
            if (to.endsWith('.wal')) failFromNowOn();
          };
        }
        return Reflect.get(target, name, target);
      },
    });
    await expect(start({ ...platform, fs }, () => {})).rejects.toThrow('EIO');
  });

  it("closes its ports even if its files can't be closed", async () => {
    const ports = async (): Promise<number> => {
      // Closed handles disappear from this list one turn later.
      for (let turn = 0; turn < 3; turn++) await nextTurn();
      return process.getActiveResourcesInfo().filter((name) => name === 'TCPServerWrap').length;
    };
    const before = await ports();
    const platform = memoryPlatform();
    const server = await start(
      {
        ...platform,
        openBackend: async (request) => {
          const backend = await platform.openBackend(request);
          const { close } = backend;
          backend.close = async () => {
            await close.call(backend);
            throw new Error('EIO: i/o error, close');
          };
          return backend;
        },
      },
      () => {},
    );
    expect(await ports()).toBeGreaterThan(before);
    await expect(server.stop()).rejects.toThrow('EIO');
    expect(await ports()).toBe(before);
  });

  it('does not wait for a leader after it was stopped', async () => {
    const { member } = await startMember(newDisks());
    await member.stop();
    await expect(member.whenLeader()).rejects.toThrow('server stopped');
    await expect(
      publish(member, { name: 'default', clientUrls: [] }, silentLogger),
    ).rejects.toThrow('server stopped');
  });
});
