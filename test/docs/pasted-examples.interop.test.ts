import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { tempDir } from '../support/temp-dir.js';
import { clientOf } from '../tools/cluster/mirror/scene.js';
import { manualPages, readDocument } from './markdown.js';
import { runBlocks } from './run-blocks.js';
import { stepsOf, unmarkedBlocks } from './shell-blocks.js';

/*
 * A reader pastes what a page shows at an etcd that is in use. It has keys of the names that the
 * examples elsewhere use, and one of them was created or deleted in each of its first revisions.
 */

const WRITES = /\betcd(kit|ctl)\b[^|;\n]* (put|del|revert|undelete|import|mv|cp|edit|txn|batch)\b/;
/** Such a block writes to a server that it, or its page, has started. */
const OWN_SERVER = /etcdkit exec |:\d2379\b/;
const OWN_KEYS = /etcdkit-demo/;
const THEIRS = ['color', 'size', 'config', 'db', 'db/host', 'db/port', 'title', 'port', 'debug'];

const PAGES = manualPages().flatMap((page) => {
  if (/^<!-- no server -->$/m.test(readDocument(page))) return [];
  const steps = unmarkedBlocks(page)
    .filter(({ language }) => language !== 'setup')
    .map((block) =>
      stepsOf(block)
        .map(({ commands }) => commands)
        .join(''),
    )
    .filter((text) => WRITES.test(text) && !OWN_SERVER.test(text));
  return steps.length === 0 ? [] : [{ page, text: steps.join('') }];
});

it('finds the pages with examples that write', () => {
  expect(PAGES.map(({ page }) => page)).toEqual(
    expect.arrayContaining(['README.md', 'docs/getting-data-back.md', 'docs/scripting.md']),
  );
});

it.skipIf(!hasRealEtcd).each(PAGES)(
  '$page changes no key of the reader',
  async ({ page, text }) => {
    const etcd = await startRealEtcd();
    onTestFinished(() => etcd.stop());
    const client = clientOf(etcd);
    for (const name of THEIRS) await client.put(`/app/${name}`, 'theirs');
    for (const key of ['color', '/jobs/migration']) await client.put(key, 'theirs');
    for (const name of ['db', 'db/port']) await client.delete(`/app/${name}`);
    const before = await client.list('');
    const cwd = await tempDir();
    await symlink(etcd.dataDir, join(cwd, 'default.etcd'));
    // As in a terminal, a command that fails does not stop the next one.
    const block = { place: page, heading: '', language: 'sh', text: `set +e\n${text}` };
    const environment = { EDITOR: 'sed -i s/./x/' };
    const output = await runBlocks([block], { cwd, environment, endpoint: etcd.endpoint });
    const login = text.includes('auth enable') ? { user: 'root', password: 'root-secret' } : {};
    const after = await clientOf(etcd, login).list('');
    expect(after.filter(({ key }) => !OWN_KEYS.test(String(key)))).toEqual(before);
    // An example that sets up its own keys also works there.
    if (/\bput /.test(text)) {
      expect(output).not.toMatch(/^Error/m);
      expect(after.length).toBeGreaterThan(before.length);
    }
  },
);
