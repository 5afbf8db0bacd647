import { describe, expect, it, vi } from 'vitest';
import { ApiServer } from '../../../src/tools/kubernetes/objects/api-server.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { type ApplyOptions, applyPlan } from '../../../src/tools/write/apply-plan.js';
import type { KeyOutcome, PlannedWrite } from '../../../src/tools/write/write-report.js';
import { type Fields, objectAt, TERMINATING } from '../../commands/kubernetes-restore/scene.js';
import { interfere, startSite } from './site.js';

const WEB = 'deployments/shop/web';
const PRESENT = { spec: { a: 1 }, status: { ready: 1 } };
const NEW_SPEC = { ...PRESENT, spec: { a: 2 } };
const NEW_STATUS = { ...PRESENT, status: { ready: 0 } };
const BOTH = { ...NEW_STATUS, spec: { a: 2 } };
const ANOTHER = { ...BOTH, metadata: { uid: 'another' } };
const EXACT = { isExact: true };

/** An object's fields, or bytes that are none. */
type Value = Fields | string;
const textOf = (path: string, value: Value) =>
  typeof value === 'string' ? value : objectAt(path, value);

function writeOf(path: string, value?: Value): PlannedWrite {
  const content =
    value === undefined ? undefined : { value: Buffer.from(textOf(path, value)), lease: 0n };
  return { key: Buffer.from(`/registry/${path}`), content, notAfter: undefined };
}

/** A cluster with an object at revision 3, and an API server that only stores what it gets. */
async function scene(path = WEB, present: Value = PRESENT) {
  const { client, revision } = await startSite();
  const put = (at: string, value: Value = {}) => client.put(`/registry/${at}`, textOf(at, value));
  await put('namespaces/shop');
  await put(path, present);
  const apiServer = new ApiServer('conf', () => Promise.reject(new Error('no kubectl')));
  const refusalOf = vi.spyOn(apiServer, 'refusalOf').mockResolvedValue(undefined);
  const served = vi
    .spyOn(apiServer, 'write')
    .mockImplementation(async ({ current, wanted }, onRevision) => {
      const { key } = current.keyValue;
      await (wanted ? client.put(key, wanted.keyValue.value) : client.delete(key));
      onRevision?.(await revision());
      return undefined;
    });
  const cluster = new ClusterSource({ client, name: '' });
  async function apply(writes: PlannedWrite[], options: Partial<ApplyOptions> = {}) {
    const outcomes: KeyOutcome[] = [];
    const onOutcomes = (some: readonly KeyOutcome[]) => void outcomes.push(...some);
    await applyPlan(
      { write: (writer) => writer.keys([{ writes }]) },
      { client, cluster, onOutcomes, keepsExisting: true, ...options },
    );
    return outcomes;
  }
  const stored = async () => String((await client.get(`/registry/${path}`))?.value).trimEnd();
  return { client, cluster, put, apiServer, refusalOf, served, apply, stored };
}

it.each<[string, Value, Partial<PlannedWrite>, string, Value, string]>([
  ['a spec and a status', BOTH, {}, 'written', NEW_SPEC, 'served'],
  ['a status', NEW_STATUS, {}, 'unchanged', PRESENT, 'unchanged'],
  ['an edited spec', NEW_SPEC, EXACT, 'written', NEW_SPEC, 'served'],
  ['an edited status', NEW_STATUS, EXACT, 'written', NEW_STATUS, 'refused'],
  ['an edit of both', BOTH, EXACT, 'written', BOTH, 'refused'],
  ['an edit of nothing', PRESENT, EXACT, 'unchanged', PRESENT, 'unchanged'],
  ['an edit of another revision', NEW_SPEC, { ...EXACT, notAfter: 4 }, 'newer', PRESENT, 'newer'],
  ['an outdated write', BOTH, { notAfter: 2 }, 'newer', PRESENT, 'newer'],
  ['a checked write', BOTH, { isChecked: true }, 'written', BOTH, 'written'],
  ['another object', ANOTHER, {}, 'written', ANOTHER, 'written'],
  ['other bytes', 'text', {}, 'written', 'text', 'refused'],
])('an object gets %s', async (_title, wanted, guard, result, after, withServer) => {
  const writes = [{ ...writeOf(WEB, wanted), notAfter: 3, ...guard }, writeOf('plain', 'text')];
  const direct = await scene();
  expect(await direct.apply(writes)).toMatchObject([{ result }, { result: 'written' }]);
  expect(await direct.stored()).toBe(textOf(WEB, after));
  const { apply, apiServer, served } = await scene();
  const [outcome] = await apply(writes, { apiServer });
  expect(served.mock.calls.length > 0 ? 'served' : outcome?.result).toBe(withServer);
});

it.each<[string, Value, Value]>([
  ['example.com/mice/shop/m', PRESENT, NEW_SPEC],
  ['events/shop/e', PRESENT, BOTH],
  ['unknown/shop/u', PRESENT, BOTH],
  [`nested/${WEB}`, PRESENT, BOTH],
  [WEB, 'damaged', BOTH],
])('only a lasting object of the registry keeps its status: %s', async (path, present, after) => {
  const { apply, stored } = await scene(path, present);
  await apply([writeOf(path, BOTH)]);
  expect(await stored()).toBe(textOf(path, after));
});

it('looks for a registry once, and not at all for plain keys', async () => {
  const { apply, cluster } = await scene();
  const page = vi.spyOn(cluster, 'page');
  await apply([writeOf('plain/key', 'text')]);
  expect(page).not.toHaveBeenCalled();
  await apply([writeOf(`${WEB}2`, BOTH), writeOf(`${WEB}3`, BOTH)]);
  expect(
    page.mock.calls.filter(([{ range }]) => String(range.key) === '/registry/namespaces/'),
  ).toHaveLength(1);
});

it('an update does not bring back an object that was deleted meanwhile', async () => {
  const { apply, client } = await scene();
  interfere('before', `/registry/${WEB}`, () => client.delete(`/registry/${WEB}`));
  expect(await apply([writeOf(WEB, BOTH)])).toMatchObject([{ result: 'newer' }]);
});

it.each<[Fields, Fields, RegExp]>([
  [{ metadata: { finalizers: ['x'] } }, ANOTHER, /kubectl delete.*--kubeconfig=conf/],
  [
    { metadata: { uid: undefined } },
    { ...BOTH, metadata: { uid: undefined } },
    /kubectl delete|through the API server/,
  ],
])('an object with %j is not replaced', async (present, wanted, reason) => {
  const { apply, apiServer } = await scene(WEB, present);
  expect(await apply([writeOf(WEB, wanted)], { apiServer })).toMatchObject([
    { result: 'refused', reason: expect.stringMatching(reason) },
  ]);
});

it.each([
  ['replaced', NEW_SPEC],
  ['deleted', undefined],
])(
  'an object is %s by the API server, except in a dry run or after a refusal',
  async (change, wanted) => {
    const { apply, apiServer, refusalOf, served } = await scene();
    const writes = [writeOf(WEB, wanted)];
    const refused = [{ result: 'refused', reason: expect.stringContaining('denied') }];
    expect(await apply(writes, { apiServer, isDryRun: true })).toMatchObject([
      { result: 'written', change },
    ]);
    refusalOf.mockResolvedValueOnce('denied');
    expect(await apply(writes, { apiServer })).toMatchObject(refused);
    expect(served).not.toHaveBeenCalled();
    served.mockResolvedValueOnce('denied');
    expect(await apply(writes, { apiServer })).toMatchObject(refused);
    expect(await apply(writes, { apiServer })).toEqual([
      { key: writes[0]?.key, result: 'written', revision: 4 },
    ]);
  },
);

it.each([
  [TERMINATING, 4, 'written', 'marked'],
  [TERMINATING, undefined, 'unchanged', 'marked'],
  [ANOTHER, 4, 'written', 'recreated'],
])('a deletion that leaves %j at revision %s is %s', async (left, revision, result, reason) => {
  const { apply, apiServer, served, put } = await scene();
  served.mockImplementation(async (_change, onRevision) => {
    await put(WEB, left);
    if (revision) onRevision?.(revision);
    return undefined;
  });
  expect(await apply([writeOf(WEB)], { apiServer })).toMatchObject([
    { result, revision, reason: expect.stringContaining(reason) },
  ]);
});

it.each([
  ['nothing', 'written written'],
  ['the user changes', 'newer refused'],
  ['the other goes', 'written unchanged'],
])('an object is deleted after its user; meanwhile %s', async (event, results) => {
  const map = 'configmaps/shop/c';
  const { apply, put, client } = await scene(WEB, {
    spec: { template: { spec: { volumes: [{ configMap: { name: 'c' } }] } } },
  });
  await put(map);
  interfere('before', `/registry/${WEB}`, async () => {
    if (event === 'the user changes') await put(WEB, NEW_SPEC);
    if (event === 'the other goes') await client.delete(`/registry/${map}`);
  });
  expect((await apply([writeOf(map), writeOf(WEB)])).map(({ result }) => result).join(' ')).toBe(
    results,
  );
});

describe.each([
  ['an update', { data: { a: 'new' } }],
  ['a deletion', undefined],
])('%s through kubectl', (_, wanted) => {
  /** Returns the changing requests that an API server gets if its etcd is at `revision`. */
  async function requestsAt(revision: number, isDryRun: boolean): Promise<string[]> {
    const map = 'configmaps/shop/c';
    const { apply, client, stored } = await scene(map, { data: { a: 'old' } });
    const live = JSON.parse(await stored());
    live.metadata.resourceVersion = '3';
    const requests: string[] = [];
    const answerTo = (url: string) => {
      if (url.includes('fieldSelector'))
        return { metadata: { resourceVersion: String(revision) }, items: [live] };
      return url.endsWith('/c') ? live : { resources: [{ name: 'configmaps' }] };
    };
    const apiServer = new ApiServer('conf', async ([verb, url = ''], body) => {
      if (body) requests.push(url + JSON.stringify(JSON.parse(body)));
      if (verb === 'delete' && !body?.includes('All')) await client.delete(`/registry/${map}`);
      return { failed: false, stdout: body ?? JSON.stringify(answerTo(url)), stderr: '' };
    });
    await apply([writeOf(map, wanted)], { apiServer, isDryRun });
    return requests;
  }

  it('is marked as a dry run, or depends on the version that was judged', async () => {
    const dryRun = /dryRun\W+All/;
    expect(await requestsAt(3, true)).toEqual([expect.stringMatching(dryRun)]);
    expect((await requestsAt(3, false)).filter((each) => !dryRun.test(each))).toEqual([
      expect.stringContaining('"resourceVersion":"3"'),
    ]);
  });

  it('is not sent to the API server of a copy of the cluster', async () => {
    await expect(requestsAt(100, false)).rejects.toThrow('cannot be matched');
  });
});
