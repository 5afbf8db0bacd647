import { describe, expect, it } from 'vitest';
import { makeDirectories, memberDirectories } from '../../../src/member/bootstrap/directories.js';
import { SimulatedFs } from '../../support/simulated-fs.js';

const directories = memberDirectories('/data', '');

describe('makeDirectories', () => {
  it('creates missing directories', async () => {
    const fs = new SimulatedFs();
    await makeDirectories(fs, directories);
    expect((await fs.stat('/data/member/snap'))?.isDirectory).toBe(true);
    expect(await fs.readDirectory('/data/member/snap')).toEqual([]);
  });
});
