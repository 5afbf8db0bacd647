import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { Client } from '../../src/client/client.js';
import { LogReader } from '../../src/storage/offline/log-reader.js';
import { ALL_KEYS } from '../../src/tools/sources/source.js';
import {
  AGED_SERVERS,
  AGED_SHAPES,
  agedDirectory,
  copyAged,
  keysAt,
  startAgedMember,
} from './aged/aged-directory.js';
import { tempDir } from './temp-dir.js';

describe.each(AGED_SERVERS)('an aged directory of %s', (server) => {
  it.each(AGED_SHAPES)('has the marks of its life: %s', async (shape) => {
    const { members, record } = await agedDirectory(server, shape);
    const [{ dataDirectory, walDirectory }] = members;
    const log = await LogReader.open(nodeFs, walDirectory);
    await log.close();
    const { segments, firstIndex, gaps, damage, writtenRuns } = log.outline;
    const names = await readdir(join(dataDirectory, 'member', 'snap'));
    expect(names.filter((name) => name.endsWith('.snap')).length).toBeGreaterThan(1);
    expect(segments.length).toBeGreaterThan(2);
    expect(record.compacted).toBeGreaterThan(0);
    expect({
      damage,
      isPurged: firstIndex > 1,
      gaps: gaps.map(({ cause }) => cause),
      hasReplaced: writtenRuns.some(({ lastIndex, writtenIndex }) => writtenIndex > lastIndex),
    }).toEqual({
      damage: [],
      isPurged: shape === 'purged' || shape === 'wal-dir',
      gaps: shape === 'cluster' ? ['snapshot'] : [],
      hasReplaced: shape === 'cluster',
    });
  });

  it('starts with the keys of its record', async () => {
    const aged = await copyAged(await agedDirectory(server, 'wal-dir'), await tempDir());
    const member = await startAgedMember(aged);
    const { name: user, password } = aged.root;
    const client = new Client({ endpoints: [member.endpoint], user, password });
    try {
      const { kvs, header } = await client.kv.range(ALL_KEYS);
      expect(kvs.map(({ key, value }) => [`${key}`, `${value}`])).toEqual([...keysAt(aged.record)]);
      expect(header?.revision).toBe(aged.record.revision);
    } finally {
      client.close();
      await member.stop();
    }
  });
});
