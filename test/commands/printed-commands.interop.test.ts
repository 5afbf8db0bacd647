import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { targetFlags } from '../../src/cli/connection/target-flags.js';
import { takeBackCommands } from '../../src/cli/ui/named-sources.js';
import { Client } from '../../src/client/client.js';
import { prefixRange } from '../../src/index.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runLine } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { change, contentsOf, linkTo, server } from '../tools/cluster/mirror/scene.js';
import { Shell } from '../tools/doctor/shell.js';
import { objectAt } from './kubernetes-restore/scene.js';

/*
 * The shell exports the address of production. One command goes to staging, and the user pastes what
 * it prints into that shell. Both clusters have the same keys and revisions, so a line that went to
 * production would succeed there.
 */

type Cluster = RealEtcd & { readonly client: Client };
type Environment = Record<string, string>;

let staging: Cluster;
let production: Cluster;
let shell: Shell;

const revisionOf = async ({ client }: Cluster): Promise<number> =>
  (await client.kv.range({ key: '/' })).header?.revision ?? 0;

async function inBoth(act: (client: Client) => Promise<unknown>): Promise<void> {
  for (const { client } of [staging, production]) await act(client);
}

async function printed(argv: readonly string[], environment: Environment): Promise<string> {
  const terminal = { errorIsTerminal: !argv.includes('json') };
  const { stdout, stderr } = await runLine('etcdkit', argv, { environment, ...terminal });
  return `${stdout}${stderr}`;
}

function commandsIn(text: string): string[] {
  return text.match(/(ETCDCTL_\w+= )*etcdkit (--\S+ )*[a-z]+ [^"\n]*/g) ?? [];
}

/** Pastes a line, and returns the keys of staging. */
async function paste(line: string | undefined): Promise<string[]> {
  const revision = await revisionOf(production);
  await shell.run(String(line));
  expect(await revisionOf(production)).toBe(revision);
  return contentsOf(staging.client, '/');
}

describe.skipIf(!hasRealEtcd)('in a shell of another cluster', () => {
  beforeAll(async () => {
    const start = async (): Promise<Cluster> => {
      const etcd = await startRealEtcd();
      return { ...etcd, client: new Client({ endpoints: [etcd.endpoint] }) };
    };
    [staging, production] = await Promise.all([start(), start()]);
  });

  afterAll(async () => {
    for (const each of [staging, production]) {
      each.client.close();
      await each.stop();
    }
  });

  beforeEach(async () => {
    await inBoth((client) => client.kv.deleteRange(prefixRange('/')));
    while ((await revisionOf(production)) < (await revisionOf(staging)))
      await production.client.put('other', '');
    while ((await revisionOf(staging)) < (await revisionOf(production)))
      await staging.client.put('other', '');
    await inBoth((client) => change(client, 'other=1'));
    const revision = await revisionOf(staging);
    await inBoth((client) => client.kv.compact({ revision }));
    await inBoth((client) => change(client, '/app/a=old'));
    shell = await Shell.open(await tempDir());
    shell.variables = { ETCDCTL_ENDPOINTS: production.endpoint };
  });

  /** The earlier changes, the command, which line it prints and its flags, and the keys after that. */
  const KINDS: [string, string, string, RegExp, string][] = [
    ['the undo in JSON', '/app/a', 'undelete /app/ -w json', /revert/, ''],
    ['the undo on a terminal', '', 'mv /app/ /new/', /revert/, '/app/a=old'],
    ['the hint of del', '', 'del /app/ --prefix', /undelete/, '/app/a=old'],
    ['the hint of del --save-to', '', 'del /app/ --prefix --save-to=FILE', /import/, '/app/a=old'],
    ['the undo of an action', '/app/a=new', 'history --actions --limit=1', /revert/, '/app/a=old'],
    ['a choice of undelete', '/app/a /app/b=1 /app/b', 'undelete /app/', /start-rev/, '/app/b=1'],
    ['a choice of revert', '/app/a=new /app/a=old', 'revert /app/a --yes', /--rev/, '/app/a=new'],
    ['a reading of a doubtful name', '', 'cp /app/ /copy', /copy\//, '/app/a=old /copy/a=old'],
  ];

  describe.each(['a variable', 'a flag'])('after a command that names staging by %s', (way) => {
    const run = (line: string): Promise<string> => {
      const argv = line.replace('FILE', `${shell.directory}/saved.jsonl`).split(' ');
      return way === 'a flag'
        ? printed([...argv, `--endpoints=${staging.endpoint}`], shell.variables)
        : printed(argv, { ETCDCTL_ENDPOINTS: staging.endpoint });
    };
    const words = (text: string): string[] => text.split(' ').filter(Boolean);

    it.each(KINDS)('%s means staging', async (_, changes, line, which, after) => {
      await inBoth((client) => change(client, ...words(changes)));
      const text = await run(line);
      const command = commandsIn(text).find((each) => which.test(each));
      expect(await paste(`${command} --yes`), text).toEqual(words(after));
    });

    it('the command that brings a namespace back means staging', async () => {
      await inBoth(async (client) => {
        for (const name of ['default', 'shop'])
          await client.put(`/registry/namespaces/${name}`, objectAt(`namespaces/${name}`));
        await client.delete('/registry/namespaces/shop');
      });
      const [command] = commandsIn(await run('history --namespace shop --fields')).filter((each) =>
        each.includes('undelete'),
      );
      expect(String(await paste(`${command} --settle=0`))).toContain('/registry/namespaces/shop');
    });

    it.each([
      ['a mistyped command', 'rm /app/a', []],
      ['a flag that needs a second command', 'setex /app/a 600 new', [/^\/app\/a=new@/]],
    ])('the correction of %s means staging', async (_, line, after) => {
      const command = /^ +(.*etcdkit .*)$/m.exec(await run(line))?.[1];
      expect(await paste(command)).toEqual(after.map((each) => expect.stringMatching(each)));
    });

    it("the doctor's command means staging", async () => {
      const { header } = await staging.client.kv.range({ key: '/' });
      await staging.client.maintenance.alarm({
        action: 1,
        memberID: header?.memberId ?? 0n,
        alarm: 1,
      });
      const commands = commandsIn(await run('doctor -w json'));
      await paste(
        commands
          .findLast((each) => /maintain|alarm disarm/.test(each))
          ?.replace(/maintain \S+/, '$& --yes'),
      );
      await staging.client.put('other', 'writable');
    });
  });

  it('the command on the page of ui means staging', async () => {
    await inBoth((client) => change(client, '/app/a=new'));
    const revision = await revisionOf(staging);
    const session = { values: { endpoints: [staging.endpoint] } } as never;
    const environment = { ETCDCTL_ENDPOINTS: staging.endpoint };
    const { command } = takeBackCommands({ session, locations: [], given: new Set() }, 'cluster', {
      flags: {},
      environment,
      timelineFlags: () => [],
    }).ofAction({ runs: [{ first: revision, last: revision }], isJoinedByTime: false });
    expect(await paste(`${command} --yes`)).toEqual(['/app/a=old']);
  });

  it('the correction of a line in a batch means the cluster of the batch', async () => {
    const argv = ['batch', '--keep-going', `--endpoints=${staging.endpoint}`];
    const options = { environment: shell.variables, stdin: 'del /app/ --prefx\n' };
    const { stderr } = await runLine('etcdkit', argv, options);
    expect(await paste(commandsIn(`${stderr}`)[0])).toEqual([]);
  });

  it('a reading with --to takes its keys from staging', async () => {
    const third = await server();
    await production.client.put('/app/a', 'of production');
    const argv = ['mv', '/app/', '/copy', `--to=${third.endpoint}`];
    const [line] = commandsIn(await printed(argv, { ETCDCTL_ENDPOINTS: staging.endpoint }));
    expect([await paste(line), await third.contents('/')]).toEqual([[], ['/copy/a=old']]);
  });

  it('the undo of a context is refused, with a line that works', async () => {
    const context = ['--context=staging', `--contexts-file=${shell.directory}/contexts`];
    await printed(
      ['context', 'set', 'staging', `--endpoints=${staging.endpoint}`, `${context[1]}`],
      {},
    );
    const [undo] = commandsIn(await printed(['cp', '/app/a', '/app/b', ...context], {}));
    const refusal = await shell.run(`${undo} --yes`).catch(String);
    expect(refusal).toContain('name different clusters');
    expect(await paste(/^ +(ETCDCTL_ENDPOINTS= .*)$/m.exec(refusal)?.[1])).toEqual(['/app/a=old']);
  });

  it("production's certificates and login are neither needed nor sent", async () => {
    const secured = await server();
    await secured.client.auth.userAdd({ name: 'root', password: 'pw' });
    await secured.client.auth.userGrantRole('root', 'root');
    await secured.client.auth.enable();
    const get = (shellsEndpoint: string, endpoint: string, ...flags: string[]) =>
      printed(['get', '/app/a', `--endpoints=${endpoint}`, ...flags], {
        ETCDCTL_ENDPOINTS: shellsEndpoint,
        ETCDCTL_USER: 'root:pw',
      });
    // Both clusters would accept this login.
    expect(await get(production.endpoint, secured.endpoint)).toMatch(
      /user name is empty.*ETCDCTL_USER did not count/s,
    );
    expect(await get(secured.endpoint, secured.endpoint)).toBe('');
    expect(await get(secured.endpoint, secured.endpoint, '--user=root')).toBe('');
    // The cluster lists the flag's address, although the variable has another one.
    const link = await linkTo(secured);
    expect(await get(link.endpoint, secured.endpoint)).toBe('');
    const environment = {
      ETCDCTL_ENDPOINTS: `https://${production.endpoint}`,
      ETCDCTL_INSECURE_TRANSPORT: 'false',
    };
    expect(await printed(['get', '/app/a', `--endpoints=${staging.endpoint}`], environment)).toBe(
      '/app/a\nold\n',
    );
  });
});

it('a line names the default endpoint, and the files and the user of the variables', () => {
  const line = { flags: { endpoints: ['127.0.0.1:2379'] }, given: new Set<string>() };
  const environment = { ETCDCTL_CACERT: 'ca.crt', ETCDCTL_USER: 'root:secret' };
  expect(targetFlags(line, environment)).toEqual([
    '--endpoints=127.0.0.1:2379',
    `--cacert=${process.cwd()}/ca.crt`,
    '--user=root',
  ]);
});

it.each([
  ['a key that looks like a source', 'ls backup.db', 'etcdkit --endpoints=ADDRESS ls'],
  ['a duration, which needs no cluster', 'backup prune b --keep-within 1m', 'etcdkit backup'],
])('each reading of %s has what the command needs of the variable', async (_, line, start) => {
  const { endpoint } = await server();
  const commands = commandsIn(await printed(line.split(' '), { ETCDCTL_ENDPOINTS: endpoint }));
  const isRight = (each: string) => each.startsWith(start.replace('ADDRESS', endpoint));
  expect(commands.map(isRight), `${commands}`).toEqual([true, true]);
});
