import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { operation } from '../../../src/client/transactions.js';
import { tempDir } from '../../support/temp-dir.js';
import { stored } from '../kubernetes/support.js';
import { startMember, workplace } from '../past/support.js';
import { output } from '../time/support.js';

/* Backups go on after a loss, so the latest one may lack what `undelete --from` is asked for. */

const KEYS = ['/app/db/host', '/app/db/port', '/app/mode', '/app/mode2'];
const NAMESPACE = '/registry/namespaces/shop';
const MAP = '/registry/configmaps/shop/app';

/** How the store knows of the deletion. */
const HISTORIES = ['in the latest backup', 'in stored changes', 'only as a gap'] as const;

/** Backs up keys and objects, deletes some, and makes two more backups. */
async function lose(deleted: readonly string[], history: (typeof HISTORIES)[number]) {
  const [{ run }, member, directory] = [await workplace(), await startMember(), await tempDir()];
  const store = join(directory, 'store');
  await member.client.put('/registry/namespaces/default', stored('Namespace', 'default'));
  await member.client.put(NAMESPACE, stored('Namespace', 'shop'));
  await member.client.put(MAP, stored('ConfigMap', 'shop/app'));
  for (const key of KEYS) await member.put(key, 'value');
  const remove = async () => {
    await member.client.kv.txn({
      success: deleted.map((key) => operation.deleteRange({ key: Buffer.from(key) })),
    });
    return member.put('/other', '');
  };
  if (history === 'in stored changes') {
    await member.follow(store, async (isStored) => isStored(await remove()));
  } else {
    await member.backUp(store);
    await remove();
  }
  for (const _ of ['first', 'second']) {
    await (history === 'in the latest backup' ? member.put('/other', '') : member.compact());
    await member.backUp(store);
  }
  await member.compact();
  return {
    member,
    store,
    snapshot: join(directory, 'snapshot.db'),
    undelete: (words: string, from = store) =>
      run(`undelete ${words} --from=${from} --settle=0 ${member.endpoints}`),
    async missing() {
      const keys = new Set((await member.client.list('/')).map(({ key }) => String(key)));
      return [...KEYS, NAMESPACE, MAP].filter((key) => !keys.has(key));
    },
  };
}

describe.each(HISTORIES)('a deletion that is known %s', (history) => {
  it.each([
    ['/app/db/host', ['/app/db/host']],
    ['/app/mode', ['/app/mode']],
    ['/app/db/', ['/app/db/host', '/app/db/port']],
    ['/app/ --prefix', KEYS],
    ['-n=shop', [MAP, NAMESPACE]],
    ['-n=shop configmap/app', [MAP]],
  ])('is taken back by undelete %s, also a second time', async (words, deleted) => {
    const { undelete, missing } = await lose(deleted, history);
    // Keys may have changed inside a gap, and further ones may have lived only there.
    // Stored changes end before the later backups, and nothing proves that no restore lay between.
    const isInDoubt = history !== 'in the latest backup' && words.startsWith('/');
    if (isInDoubt) {
      await output(undelete(words), 7);
      expect(await missing()).toHaveLength(deleted.length);
    }
    for (const _ of ['once', 'again']) {
      await output(undelete(isInDoubt ? `${words} --allow-incomplete` : words));
      expect(await missing()).toEqual([]);
    }
  });

  it('is named with its revision if it has taken only a part of the prefix', async () => {
    const { undelete, missing } = await lose(['/app/db/port'], history);
    const { exitCode, stderr } = await undelete('/app/ --prefix');
    expect([exitCode, await missing()]).toEqual([1, ['/app/db/port']]);
    await output(undelete(`/app/ --prefix ${/--rev \d+/.exec(stderr)}`));
    expect(await missing()).toEqual([]);
    await output(undelete('/app/ --prefix'));
  });
});

it('leaves an older deletion alone when a restore from the latest backup is repeated', async () => {
  const { member, undelete, missing } = await lose(['/app/db/port'], 'only as a gap');
  await member.del('/app/mode');
  for (const _ of ['once', 'again']) {
    await output(undelete('/app/ --prefix'));
    expect(await missing()).toEqual(['/app/db/port']);
  }
});

it('names an older deletion in a snapshot that the user has chosen', async () => {
  const { member, snapshot, undelete } = await lose(['/app/db/port'], 'only as a gap');
  await member.del('/app/mode');
  await member.save(snapshot);
  expect(await undelete('/app/ --prefix', snapshot)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/deleted earlier: \/app\/mode; --rev \d+/),
  });
});

it('says how to reset a key that was created again before the latest backup', async () => {
  const { member, store, undelete } = await lose(['/app/db/host'], 'only as a gap');
  await member.put('/app/db/host', 'default');
  await member.backUp(store);
  const { exitCode, stderr } = await undelete('/app/db/host');
  expect(exitCode).toBe(1);
  await output(undelete(`/app/db/host ${/--rev \d+ --overwrite/.exec(stderr)}`));
  expect(String((await member.client.get('/app/db/host'))?.value)).toBe('value');
});

it('fails if the deletion may lie in revisions that the source lacks', async () => {
  const { member, snapshot, undelete } = await lose(['/app/mode2'], 'only as a gap');
  await member.save(snapshot);
  for (const result of [await undelete('/typo'), await undelete('/app/mode2', snapshot)])
    expect(result).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('no deletion of'),
    });
});
