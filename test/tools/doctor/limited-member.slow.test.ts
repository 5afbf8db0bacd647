import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import Doctor from '../../../src/commands/doctor.js';
import { limitedMember, ONCE } from '../../server/limits/support.js';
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

it('is incomplete if it may not list the members, and does not blame its own refusal', async () => {
  const { etcd, connect } = await limitedMember(`{name: all, ${ONCE}}`);
  await connect().put('takes', 'the only request');
  const { stdout, exitCode } = await runCommand(Doctor, [etcd.endpoint, '-w=json']);
  expect(exitCode).toBe(1);
  expect(JSON.parse(stdout)).toMatchObject({
    healthy: false,
    verdicts: [{ id: 'incomplete' }],
    omissions: [
      expect.stringMatching(/^list of members: .*too many requests/),
      expect.stringMatching(/^leases: .*too many requests/),
    ],
  });
});

it('reports the refusals of other clients', async () => {
  const { etcd, connect } = await limitedMember(`{name: all, ${ONCE}}`);
  const client = connect();
  const timer = setInterval(() => client.put('key', 'value').catch(() => {}), 50);
  onTestFinished(() => clearInterval(timer));
  const { stdout } = await runCommand(Doctor, [etcd.endpoint]);
  expect(stdout).toContain('the rule all has just refused');
});
