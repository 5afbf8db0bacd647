import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { takeBackCommands } from '../../src/cli/ui/named-sources.js';
import Del from '../../src/commands/del.js';
import History from '../../src/commands/history.js';
import { refusingEndpoint } from '../support/refusing-endpoint.js';
import { runCommand, runLine } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { Shell } from '../tools/doctor/shell.js';
import { type Registry, startRegistry } from './kubernetes/support.js';

/*
 * The shell exports the address of another cluster, so the user starts each command as
 * `ETCDCTL_ENDPOINTS= etcdkit ... --endpoints X`, and pastes what it prints into the same shell.
 */

const EMPTIED = { ETCDCTL_ENDPOINTS: '' };

let cluster: Registry;
let shell: Shell;

beforeEach(async () => {
  cluster = await startRegistry('/app/');
  onTestFinished(() => cluster.stop());
  await cluster.put('a', 'old');
  shell = await Shell.open(await tempDir());
  shell.variables = { ETCDCTL_ENDPOINTS: await refusingEndpoint() };
});

async function keys(): Promise<string[]> {
  const { kvs } = await cluster.client.kv.range({ key: '/', rangeEnd: '0' });
  return kvs.map(({ key, value }) => `${key}=${value}`);
}

/** Returns stdout and stderr of a line that was started with the variable emptied. */
async function outputOf(line: string): Promise<string> {
  const argv = [...line.split(' '), cluster.endpoints];
  const { stdout, stderr } = await runLine('etcdkit', argv, { environment: EMPTIED });
  return `${stdout}${stderr}`;
}

function commandsIn(text: string): string[] {
  return text.match(/(ETCDCTL_\w+= )*etcdkit \w+ .*--endpoints.*/g) ?? [];
}

it('the undo of undelete works in the shell in which undelete ran', async () => {
  await cluster.remove('a');
  const line = `ETCDCTL_ENDPOINTS= etcdkit undelete /app/ --yes -w json ${cluster.endpoints}`;
  const { undo } = JSON.parse(await shell.run(line));
  expect(await keys()).toEqual(['/app/a=old']);
  expect(undo).toBe(`ETCDCTL_ENDPOINTS= etcdkit revert --rev=4 ${cluster.endpoints}`);
  await shell.run(`${undo} --yes`);
  expect(await keys()).toEqual([]);
});

it.each([[[]], [['--save-to']]])('the hint of del %j restores the keys', async (flags) => {
  const saving = flags.map((flag) => `${flag}=${shell.directory}/saved.jsonl`);
  const { stderr } = await runCommand(Del, ['/app/', '--prefix', ...saving, cluster.endpoints], {
    program: 'etcdkit',
    environment: EMPTIED,
    errorIsTerminal: true,
  });
  expect(await keys()).toEqual([]);
  await shell.run(`${commandsIn(stderr)[0]} --yes`);
  expect(await keys()).toEqual(['/app/a=old']);
});

it.each([[['--actions']], [['--fields', '--since=1h']]])(
  'the revert that history %j prints takes the change back',
  async (flags) => {
    const revision = await cluster.put('a', 'new');
    const { stdout } = await runCommand(History, ['/app/', ...flags, cluster.endpoints], {
      program: 'etcdkit',
      environment: EMPTIED,
    });
    const command = commandsIn(stdout).find((each) => /--rev (3|REVISION) /.test(each));
    await shell.run(`${command?.replace('REVISION', String(revision))} --yes`);
    expect(await keys()).toEqual(['/app/a=old']);
  },
);

it('the command on the page of ui takes the change back', async () => {
  const revision = await cluster.put('a', 'new');
  const session = { values: { endpoints: [cluster.etcd.endpoint] } } as never;
  const { command } = takeBackCommands(
    { session, locations: [], given: new Set(['endpoints']) },
    'cluster',
    { flags: {}, environment: EMPTIED, timelineFlags: () => [] },
  ).ofAction({ runs: [{ first: revision, last: revision }], isJoinedByTime: false });
  await shell.run(`${command} --yes`);
  expect(await keys()).toEqual(['/app/a=old']);
});

it.each([
  ['a doubtful name', 'cp /app/ /copy --yes', ['/app/a=old', '/copy/a=old']],
  ['a mistyped command', 'rm /app/a', []],
  ['a flag that needs a second command', 'setex /app/a 600 new', ['/app/a=new']],
])('the line that is suggested for %s runs', async (_, line, expected) => {
  await shell.run(String(commandsIn(await outputOf(line))[0]));
  expect(await keys()).toEqual(expected);
});

it.each([
  ['a key that looks like a source', 'ls backup.db'],
  ['a duration', 'backup prune backups --keep-within 1m'],
])('each reading of %s empties the variable', async (_, line) => {
  const commands = commandsIn(await outputOf(line));
  expect(commands).toHaveLength(2);
  expect(commands.filter((each) => !each.startsWith('ETCDCTL_ENDPOINTS= '))).toEqual([]);
});
