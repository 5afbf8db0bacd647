import { expect, it, onTestFinished } from 'vitest';
import { search } from '../../../src/cli/ui/keys.js';
import { ShownSource } from '../../../src/cli/ui/shown-source.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { encrypted, startRegistry, stored } from '../../commands/kubernetes/support.js';

const { signal } = new AbortController();

it('says which values it has not searched', async () => {
  const { etcd, client, put } = await startRegistry();
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  const keys = new ClusterSource({ client, name: 'cluster' });
  const source = new ShownSource({ keys, prefix: '', separator: '/', decoding: {} });
  const data = { data: { word: 'needle' } };
  await put('configmaps/a/plain', stored('ConfigMap', 'a/plain'));
  const nothing = { matches: [], hasMore: false };
  expect(await search(source, { q: 'needle' }, signal)).toEqual({ ...nothing, notes: [] });
  await put('configmaps/a/hidden', encrypted(stored('ConfigMap', 'a/hidden', data)));
  await put('secrets/a/login', stored('Secret', 'a/login', { data: { word: btoa('needle') } }));
  expect(await search(source, { q: 'needle' }, signal)).toEqual({
    ...nothing,
    notes: [
      expect.stringMatching(
        /^1 encrypted value was not searched.*--encryption-provider-config[^-]*$/,
      ),
      'the contents of 1 Secret were not searched; --show-secrets includes them',
    ],
  });
  await client.put('/php', '{"url":"https:\\/\\/old.example"}');
  for (const q of ['https://old', '"url": "https://old'])
    expect((await search(source, { q }, signal)).matches, q).toMatchObject([{ key: '/php' }]);
  // The text that the page shows is searched too, in which a Secret's contents are hidden.
  expect((await search(source, { q: `word: ${btoa('needle')}` }, signal)).matches).toEqual([]);
});
