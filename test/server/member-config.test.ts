import { expect, it } from 'vitest';
import { parseServerConfig } from '../../src/server/config/parse-server-config.js';
import { defaultReadCacheBytes, memberSettings } from '../../src/server/member-config.js';

const MEBIBYTE = 2 ** 20;

it('gives the read cache a sixteenth of the memory, from 64 MiB to 1 GiB', () => {
  const sizes = [512, 4096, 65_536].map((memory) => defaultReadCacheBytes(memory * MEBIBYTE));
  expect(sizes.map((bytes) => bytes / MEBIBYTE)).toEqual([64, 256, 1024]);
});

it('takes the size of the read cache from --read-cache-bytes', () => {
  const parsed = parseServerConfig(['--read-cache-bytes=5000000'], {}, () => '');
  if (parsed.kind === 'exit') throw new Error(parsed.stderr);
  expect(memberSettings(parsed.config).readCacheBytes).toBe(5_000_000);
});
