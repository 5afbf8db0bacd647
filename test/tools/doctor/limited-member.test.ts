import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import Doctor from '../../../src/commands/doctor.js';
import { limitedMember } from '../../server/limits/support.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

it('learns the names of the rules in force', async () => {
  const { etcd } = await limitedMember(
    '{name: a, watchers: 5}, {name: b, watchers: 1, mode: count}',
  );
  const bundle = join(await tempDir(), 'bundle.json');
  await runCommand(Doctor, [etcd.endpoint, `--bundle=${bundle}`]);
  const { facts } = JSON.parse(readFileSync(bundle, 'utf8'));
  expect(facts.servers[0].limits.ruleNames).toEqual(['a', 'b']);
});
