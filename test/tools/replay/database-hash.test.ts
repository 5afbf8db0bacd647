import { copyFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import DbVerify from '../../../src/commands/db/verify.js';
import { runCommand } from '../../support/run-command.js';
import { writeMember } from './written-member.js';

it('db verify prints the same hash for a data directory as for its database alone', async () => {
  const { path, database } = await writeMember(['put /a a']);
  await copyFile(database, `${path}.db`);
  const hashOf = async (source: string) =>
    JSON.parse((await runCommand(DbVerify, [source, '-w=json'])).stdout).hash;
  const alone = await hashOf(`${path}.db`);
  expect(alone).toBeGreaterThan(0);
  expect(await hashOf(path)).toBe(alone);
});
