import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { operation, prefixRange } from '../../../src/index.js';
import { Scene } from '../../commands/kubernetes-restore/scene.js';
import { commandsFor, movableClock, output, undoOf } from '../../commands/time/support.js';
import { tempDir } from '../../support/temp-dir.js';
import { cutOff, interfere, lineFor, type Site, startSite } from './site.js';

/* A command line that is repeated, as after Ctrl-C. Each refusal stands beside the nearest harmless history. */

const MINUTE = 60_000;
const KEYS = ['a/1', 'a/2', 'a/3', 'a/4', 'a/5'];
const ALL = KEYS.map((key) => `${key}=good`);

/** A member that takes two of our writes in a transaction, and has had its keys for an hour. */
async function scene() {
  const pass = movableClock();
  const site = await startSite(['--max-txn-ops=5']);
  await site.change(...ALL);
  await pass(60 * MINUTE);
  return { ...site, pass };
}

/** Runs a line that is cut off once it has written the first two keys. */
async function interrupted(site: Site, line: string): Promise<void> {
  expect((await cutOff(() => site.run(line), 1)).exitCode).toBe(1);
}

/** Runs a line that must be refused, and returns what it has printed. */
async function refusal(site: Site, line: string): Promise<string> {
  const revision = await site.revision();
  const { exitCode, stderr } = await site.run(line);
  expect([exitCode, await site.revision()], stderr).toEqual([128, revision]);
  return stderr;
}

describe('the last change', () => {
  const line = 'revert a/ --yes';

  it('of an interrupted run is still the deletion, and after that run nothing is changed', async () => {
    const site = await scene();
    await site.client.kv.deleteRange(prefixRange('a/'));
    await interrupted(site, line);
    expect(await site.contents()).toEqual(ALL.slice(0, 2));
    expect(await site.run(line)).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining('Going on with revision 7'),
    });
    expect(await site.contents()).toEqual(ALL);
    expect(await refusal(site, line)).toContain('has taken back revision 7');
  });

  it("is not another client's write after an interrupted run", async () => {
    const site = await scene();
    await site.client.kv.deleteRange(prefixRange('a/'));
    await interrupted(site, line);
    await site.change('a/new=theirs');
    await output(site.run(lineFor('finish', await refusal(site, line))));
    expect(await site.contents()).toEqual([...ALL, 'a/new=theirs']);
  });

  it.each(['a/1=bad', 'a/1', 'a/new=bad'])(
    '%s is taken back once, and again only by name',
    async (change) => {
      const site = await scene();
      await site.change('a/1=other', 'a/1=better', change);
      const [bad, again] = [await site.contents(), `revert ${change.split('=')[0]} --yes`];
      await output(site.run(again));
      await output(site.run(lineFor('revert', await refusal(site, again))));
      expect(await site.contents()).toEqual(bad);
    },
  );

  it('is recognized as a revert however long ago the reverted change was', async () => {
    const site = await scene();
    await site.change('a/1=bad');
    for (let round = 0; round < 11; round++)
      await Promise.all(Array.from({ length: 100 }, (_, at) => site.change(`b/${at}=${round}`)));
    await output(site.run(line));
    await refusal(site, line);
  });

  it.each([
    [
      'long after an earlier revert',
      ['a/1=bad', 'a/1=good', ...KEYS.map((key) => `${key}x=1`), 'a/1=worse'],
      'a/1=good',
    ],
    ['after a temporary key', ['a/0=1', 'a/0', 'a/1=bad'], 'a/1=good'],
    ['that goes back by two versions', ['a/1=bad', 'a/1=worse', 'a/1=good'], 'a/1=worse'],
    ['that gives a deleted key another value', ['a/1', 'a/1=other'], undefined],
  ])('is taken back %s', async (_, changes, after) => {
    const site = await scene();
    await site.change(...changes);
    await output(site.run(line));
    expect((await site.contents('a/1')).find((each) => each.startsWith('a/1='))).toBe(after);
  });

  it.each(['a/1=theirs', 'a/new=theirs'])('is not %s after a finished run', async (change) => {
    const site = await scene();
    await site.change('a/1=bad');
    await output(site.run(line));
    await site.change(change);
    await refusal(site, line);
  });

  it('never goes on with a revision if that would delete keys', async () => {
    const site = await scene();
    await site.client.kv.txn({
      success: [1, 2, 3].map((at) => operation.put({ key: `a/n${at}` })),
    });
    await site.client.kv.deleteRange({ key: 'a/n1', rangeEnd: 'a/n3' });
    const finish = lineFor('finish', await refusal(site, line));
    expect(await output(site.run(finish))).toContain('- "a/n3"');
    expect(await site.contents()).toEqual([...ALL, 'a/n3=']);
  });

  it('is in doubt if it looks like ours, and what came before is compacted', async () => {
    const site = await scene();
    await site.client.kv.deleteRange(prefixRange('a/'));
    await site.change('b=1');
    await site.client.kv.txn({ success: KEYS.slice(0, 2).map((key) => operation.put({ key })) });
    await site.client.kv.compact({ revision: 8 });
    expect(await refusal(site, line)).toContain('compacted');
    await site.change('a/new=bad');
    await output(site.run(line));
  });

  it('of a Kubernetes object is taken back once, whatever becomes of its status', async () => {
    const site = await Scene.start();
    const [path, run] = ['deployments/shop/web', commandsFor(site.endpoint)];
    for (const image of ['first', 'good', 'bad']) await site.put({ [path]: { spec: { image } } });
    await site.put({ [path]: { spec: { image: 'bad' }, status: { ready: 0 } } });
    await output(run('revert -n=shop deployment/web --yes --settle=0'));
    await output(run('revert -n=shop deployment/web --yes --settle=0'), 128);
    expect(await site.value(path)).toContain('good');
  });
});

describe('a period', () => {
  const line = 'revert a/ --since=10m --yes';

  it('is finished, and then stays as it is', async () => {
    const site = await scene();
    await site.change(...KEYS.map((key) => `${key}=bad`));
    await interrupted(site, line);
    await site.pass(MINUTE);
    await output(site.run(line));
    const revision = await site.revision();
    await output(site.run(line));
    expect([await site.contents(), await site.revision()]).toEqual([ALL, revision]);
  });

  it.each([line, 'undelete a/ --time=10m --overwrite'])(
    'that has left the bad changes behind does not bring them back: %s',
    async (line) => {
      const site = await scene();
      await site.change(...KEYS.map((key) => `${key}=bad`));
      await site.pass(9 * MINUTE);
      await interrupted(site, line);
      await site.pass(2 * MINUTE);
      await output(site.run(lineFor('finish', await refusal(site, line))));
      expect(await site.contents()).toEqual(ALL);
      await refusal(site, line);
    },
  );

  it.each([line, 'undelete a/ --since=10m'])(
    'that has left one deletion behind does not pass for the whole work: %s',
    async (line) => {
      const site = await scene();
      await site.change('a/5');
      await site.pass(5 * MINUTE);
      await site.change(...KEYS.slice(0, 4));
      await site.pass(4 * MINUTE);
      await interrupted(site, line);
      await site.pass(2 * MINUTE);
      await output(site.run(lineFor('finish', await refusal(site, line))));
      expect(await site.contents()).toEqual(ALL);
    },
  );

  it('is widened only by a dry run if any client can have made the write', async () => {
    const site = await scene();
    await site.change('a/n1=new', 'a/n2=new', 'a/n3=new');
    await site.pass(10.5 * MINUTE);
    await site.change('a/1=bad');
    await site.client.kv.deleteRange({ key: 'a/n1', rangeEnd: 'a/n3' });
    const refused = await refusal(site, line);
    expect(await output(site.run(lineFor('finish', refused)))).toContain('- "a/n3"');
    await output(site.run(lineFor('revert', refused)));
    expect(await site.contents()).toEqual([...ALL, 'a/n1=new', 'a/n2=new', 'a/n3=new']);
  });

  it('is finished without what was written just before it', async () => {
    const site = await scene();
    await site.change('a/0=needed');
    await site.pass(MINUTE);
    await site.change(...KEYS.map((key) => `${key}=bad`));
    await site.pass(9.5 * MINUTE);
    await interrupted(site, line);
    await site.pass(2 * MINUTE);
    const refused = await refusal(site, line);
    await output(site.run(lineFor('finish', refused)));
    expect(await output(site.run(lineFor('see', refused)))).toContain('- "a/0"');
    expect(await site.contents()).toEqual(['a/0=needed', ...ALL]);
  });

  it.each([line, 'undelete a/ --since=10m'])(
    'that has left the interrupted run behind says so: %s',
    async (line) => {
      const site = await scene();
      await site.change(...KEYS);
      await interrupted(site, line);
      await site.pass(11 * MINUTE);
      await site.change('b=1');
      await output(site.run(lineFor('finish', await refusal(site, line))));
      expect(await site.contents()).toEqual(ALL);
    },
  );

  it('has nothing to do with a change from well before the first run', async () => {
    const site = await scene();
    await site.change('a/5');
    await site.pass(15 * MINUTE);
    await site.change(...KEYS.slice(0, 4));
    await interrupted(site, line);
    await output(site.run(line));
    expect(await site.contents()).toEqual(ALL.slice(0, 4));
  });

  it.each([line, 'revert a/ --start-rev=7 --yes'])(
    'does not grow by what others write after a run, unless the user names that: %s',
    async (line) => {
      const site = await scene();
      await site.change(...KEYS);
      await interrupted(site, line);
      await site.change('a/1=theirs');
      await output(site.run(`${lineFor('finish', await refusal(site, line))} --keep-existing`));
      expect(await site.contents()).toEqual(['a/1=theirs', ...ALL.slice(1)]);
      await output(site.run(lineFor('revert', await refusal(site, line))));
      expect(await site.contents()).toEqual(ALL);
    },
  );

  it.each([
    ['a temporary key', ['a/1=bad', 'a/tmp=1', 'a/tmp', 'a/2=bad']],
    ['a lock', ['a/0=1@7', 'a/0', 'a/2=bad']],
    ['a value that comes back at the end', ['a/2=bad', 'a/1=bad', 'a/1=good']],
  ])('is taken back whole if it has %s', async (_, changes) => {
    const site = await scene();
    await site.change(...changes);
    await output(site.run(line));
    expect(await site.contents()).toEqual(ALL);
  });
});

describe('undelete of a prefix', () => {
  it('takes the deletions since the last write, and the same ones when it is repeated', async () => {
    const site = await scene();
    await site.change('a/5=theirs', 'a/4', 'a/1');
    await site.pass(60 * MINUTE);
    await site.change('a/3', 'a/2');
    await interrupted(site, 'undelete a/');
    await output(site.run('undelete a/'));
    expect(await site.contents()).toEqual(ALL.with(4, 'a/5=theirs'));
  });

  it('passes over an expired key, and one that was deleted to be replaced', async () => {
    const site = await scene();
    await site.change('a/lock=1@7', 'a/2', 'a/2=new', 'a/1');
    await site.client.lease.revoke(7n);
    await site.change('a/3');
    await output(site.run('undelete a/'));
    expect(await site.contents()).toEqual(ALL.with(1, 'a/2=new'));
  });

  it('passes over those in the line for all deletions too', async () => {
    const site = await scene();
    await site.change('a/lock=1@7', 'a/1', 'a/2', 'a/2=new');
    await site.client.lease.revoke(7n);
    await site.change('a/3');
    await output(site.run(lineFor('restore all .*2 keys', await refusal(site, 'undelete a/'))));
    expect(await site.contents()).toEqual(ALL.with(1, 'a/2=new'));
  });

  it.each([
    ['only', ['a/lock=1']],
    ['all', ALL],
  ])('asks whether the end of a lease is meant, or what came before: %s', async (choice, after) => {
    const site = await scene();
    await site.change(...KEYS, 'a/lock=1@7');
    await site.client.lease.revoke(7n);
    await output(site.run(lineFor(`restore ${choice}`, await refusal(site, 'undelete a/'))));
    expect(await site.contents()).toEqual(after);
  });

  it('counts a key that was created again as missing only with --overwrite', async () => {
    const site = await scene();
    await site.change('a/1', 'a/1=default', 'a/2');
    await output(site.run('undelete a/ --dry-run'));
    await output(site.run(lineFor('restore all', await refusal(site, 'undelete a/ --overwrite'))));
    expect(await site.contents()).toEqual(ALL);
  });

  it('does not take the end of a lease for the whole loss after an interrupted run', async () => {
    const site = await scene();
    await site.change(...ALL.map((each) => `${each}@7`));
    await site.client.kv.deleteRange(prefixRange('a/'));
    await interrupted(site, 'undelete a/');
    await site.client.lease.revoke(7n);
    const line = 'undelete a/ --without-leases';
    await output(site.run(lineFor('restore all', await refusal(site, line))));
    expect(await site.contents()).toEqual(ALL);
  });

  it('does not come back to the keys that a finished run has left to their lease', async () => {
    const site = await scene();
    await site.change('a/1=good@7', 'a/2=good@7', 'a/lock=1@8');
    await site.client.kv.deleteRange(prefixRange('a/'));
    await site.client.lease.revoke(8n);
    await output(site.run('undelete a/ --skip-lost-leases'));
    await site.pass(MINUTE);
    await site.change('a/5');
    await output(site.run('undelete a/'));
    expect(await site.contents()).toEqual(['a/1=good@7', 'a/2=good@7', ...ALL.slice(2)]);
  });

  it("does not turn to another client's deletion after an interrupted run", async () => {
    const site = await scene();
    await site.change(...KEYS.slice(0, 4));
    await interrupted(site, 'undelete a/');
    await site.pass(MINUTE);
    await site.change('a/new=1', 'a/new');
    await output(site.run(lineFor('restore all', await refusal(site, 'undelete a/'))));
    expect(await site.contents()).toEqual([...ALL, 'a/new=1']);
  });
});

it.each([true, false])(
  'the latest backup is in doubt only if it is from after an interrupted restore: %s',
  async (isNewer) => {
    const site = await startSite(['--max-txn-ops=5']);
    const store = join(await tempDir(), 'store');
    const line = `restore a/ --from=${store} --to=${site.endpoint}`;
    await site.change(...ALL);
    await output(site.run(`back-up --to=${store}`));
    await site.client.kv.deleteRange(prefixRange('a/'));
    await interrupted(site, line);
    if (isNewer) await output(site.run(`back-up --to=${store}`));
    const again = isNewer ? lineFor('finish', await refusal(site, line)) : line;
    await output(site.run(again.replace('backup ', '')));
    expect(await site.contents()).toEqual(ALL);
  },
);

it('an import with --overwrite writes the last of several values once, and keeps a newer write', async () => {
  const site = await startSite();
  const stdin = ['1', '2'].map((value) => `{"key":"a/k","value":"${value}"}\n`).join('');
  for (let round = 0; round < 2; round++) await output(site.run('import - --overwrite', { stdin }));
  expect([await site.contents(), await site.revision()]).toEqual([['a/k=2'], 2]);
  await site.change('a/k=old');
  interfere('before', 'a/k', () => site.change('a/k=raced'));
  await output(site.run('import - --overwrite', { stdin }), 7);
  expect(await site.contents()).toEqual(['a/k=raced']);
});

it('mv with --keep-existing deletes only the originals that it has copied', async () => {
  const site = await startSite();
  await site.change('a/1=1', 'a/2=2', 'b/1=theirs');
  expect(await site.json('mv a/ b/ --keep-existing --dry-run')).toMatchObject({ deleted: 1 });
  expect(await site.json('mv a/ b/ --keep-existing')).toMatchObject({ exitCode: 0, deleted: 1 });
  expect(await site.contents('')).toEqual(['a/1=1', 'b/1=theirs', 'b/2=2']);
});

it.each([
  ['copies', 'b/1'],
  ['deletes', 'a/1'],
])('mv names a key that a client deletes while it %s', async (_, written) => {
  const site = await startSite();
  await site.change('a/1=1', 'a/2=2');
  interfere('before', written, () => site.change('a/2'));
  const { exitCode, stderr } = await site.run('mv a/ b/');
  expect([exitCode, stderr]).toEqual([7, expect.stringContaining('"a/2" was deleted meanwhile')]);
  expect(await site.contents('')).toEqual(['b/1=1', 'b/2=2']);
});

it.each(['b/1', 'a/1'])(
  'mv says nothing of leases that it keeps, or that end before it writes %s',
  async (written) => {
    const site = await startSite();
    await site.change('a/1=1@7', 'a/2=2@8', 'b/3=theirs');
    interfere('before', written, () => site.client.lease.revoke(8n));
    const { exitCode, stderr } = await site.run('mv a/ b/');
    expect([exitCode, stderr]).toEqual([0, expect.not.stringMatching(/live lease|was deleted/)]);
    expect(await site.contents('')).toEqual(['b/1=1@7', 'b/3=theirs']);
  },
);

it('a repeated cp counts only what it has written', async () => {
  const site = await startSite();
  await site.change('a/1=1', 'a/2=2', 'b/1=1');
  expect(await output(site.run('cp a/ b/'))).toBe('1 key copied\nalready as wanted: 1 key\n');
  await site.change('b/2=theirs');
  expect(await site.run('cp a/ b/')).toMatchObject({
    exitCode: 7,
    stdout: '0 keys copied\nalready as wanted: 1 key\n',
  });
});

it.each([
  [3600, 3600, 0],
  [3600, 60, 7],
  [3600, 7200, 7],
  // A cluster raises a short TTL to what its election timeout needs.
  [60, 75, 0],
])(
  "a key with a lease of %i s takes the target's lease of the same id and %i s only if it is the same",
  async (TTL, theirs, code) => {
    const [source, target] = [await startSite(), await startSite()];
    await source.client.lease.grant({ ID: 9n, TTL });
    await target.client.lease.grant({ ID: 9n, TTL: theirs });
    await source.change('a/k=1@9');
    const snapshot = join(await tempDir(), 'db');
    await output(source.run(`save ${snapshot}`));
    const line = `undelete a/ --from=${snapshot}`;
    const { exitCode, stderr } = await target.run(line);
    expect([exitCode, stderr.includes('another lease')], stderr).toEqual([code, code === 7]);
    for (const _ of ['first', 'repeated']) await output(target.run(`${line} --without-leases`));
    expect(await target.contents()).toEqual([code === 0 ? 'a/k=1@9' : 'a/k=1']);
  },
);

it('the undo after a lost reply is said to lack that write', async () => {
  const site = await scene();
  await site.client.kv.deleteRange(prefixRange('a/'));
  const { stderr } = await cutOff(() => site.run('undelete a/'), 1, true);
  expect(await site.contents()).toEqual(ALL.slice(0, 4));
  expect(stderr).toMatch(/2 keys written before.*may have been applied too.*lacks it/s);
});

it('an import takes a key from a live lease only with --overwrite', async () => {
  const site = await startSite();
  await site.change('a/k=leader@7');
  const stdin = '{"key":"a/k","value":"me","mod_revision":2}\n';
  expect(await site.json('import -', { stdin })).toMatchObject({
    not_written: [{ outcome: 'held' }],
  });
  await output(site.run('import - --overwrite', { stdin }));
  expect(await site.contents()).toEqual(['a/k=me']);
});

it.each(['undelete a/ --rev=2', 'cp b a/k', 'import -'])(
  '%s tells a person how to undo it',
  async (line) => {
    const site = await startSite();
    await site.change('a/k=1', 'a/k', 'b=1');
    const { stdout, stderr } = await site.run(line, {
      errorIsTerminal: true,
      stdin: '{"a/k":"1"}',
    });
    expect([stdout.includes('undo'), await site.contents()]).toEqual([false, ['a/k=1']]);
    await site.undo(undoOf(stderr));
    expect(await site.contents()).toEqual([]);
  },
);
