import { readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { RollbackError } from '../../../src/client/errors.js';
import {
  type Backlog,
  type FeedOptions,
  RevisionFeed,
} from '../../../src/client/feed/revision-feed.js';
import { backlogOf } from '../../../src/tools/past/backlog.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { prefixRange } from '../../../src/tools/sources/source.js';
import { binaryPath } from '../../support/binary.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { runBinary, startBinary } from '../../support/run-binary.js';
import { SEED } from '../../support/scale.js';
import { startSwitchedLink } from '../../support/switched-link.js';
import { makeTempDir, type TempDir, useOwnTmpdir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { type LongHistory, lineOf, linesOf, startLongHistory } from './long-history.js';

const APP = prefixRange(Buffer.from('/app/'));
const ALL = prefixRange(Buffer.from('/'));

function clientOf({ endpoint }: { endpoint: string }): Client {
  const client = new Client({ endpoints: [endpoint] });
  onTestFinished(() => client.close());
  return client;
}

describeReleases('a follower that is far behind a real etcd', ['main'], (release) => {
  let history: LongHistory;
  let directory: TempDir;
  let standby: Awaited<ReturnType<typeof startRealEtcd>>;
  /** The revision that the followers have. */
  let known = 0;
  const connection = () => [`--endpoints=${history.etcd.endpoint}`, ...PATIENT_FLAGS];
  const store = () => join(directory.path, 'store');
  const etcdkit = (): [string, string] => [process.execPath, binaryPath('etcd')];
  const startStandby = (dataDir?: string) =>
    startRealEtcd({
      program: etcdkit(),
      flags: [`--follow=${history.etcd.endpoint}`],
      ...(dataDir && { dataDir, ports: standby.ports }),
    });
  const hasRevision = async (client: Client, revision: number): Promise<boolean> =>
    (await client.kv.range({ key: 'x', serializable: true })).header?.revision === revision;

  beforeAll(async () => {
    [history, directory] = [await startLongHistory(release, SEED), await makeTempDir()];
    known = await history.churn(200);
    expect(
      (await runBinary('etcdkit', ['backup', 'run', '--to', store(), ...connection()])).exitCode,
    ).toBe(0);
    standby = await startStandby();
    const client = new Client({ endpoints: [standby.endpoint] });
    await until('the standby has a copy', () => hasRevision(client, known)).finally(() =>
      client.close(),
    );
    await standby.terminate();
    // The followers may still repeat this revision, but read nothing before it.
    await history.root.kv.compact({ revision: known, physical: true });
    await history.churn(14_000);
  });
  afterAll(async () => {
    await Promise.all([history?.stop(), standby?.stop(), directory?.remove()]);
  });
  beforeEach(useOwnTmpdir);

  /** Follows until a change that is made while the backlog is read. */
  async function follow(client: Client, range: FeedOptions['range'], backlog: Backlog) {
    let last = Number.POSITIVE_INFINITY;
    const during: Backlog = async function* (...request) {
      last = (await history.root.put('/app/during', `${last}`)).header?.revision ?? 0;
      return yield* backlog(...request);
    };
    const lines: string[] = [];
    for await (const revisions of new RevisionFeed(client.caller, {
      range,
      after: known,
      backlog: during,
    })) {
      lines.push(...linesOf(revisions.flatMap(({ events }) => events)));
      if ((revisions.at(-1)?.revision ?? 0) >= last) break;
    }
    await history.churn(0);
    return { lines, last };
  }

  it.each([
    ['every-revision', '/'],
    [APP, '/app/'],
  ] as const)(
    'gets each change once, from a snapshot and then the watch (%#)',
    async (range, prefix) => {
      const notices: string[] = [];
      const { root } = history;
      const { lines, last } = await follow(
        root,
        range,
        backlogOf(root.caller, (line) => notices.push(line)),
      );
      expect(lines).toEqual(history.expected(prefix, known + 1, last));
      expect(notices).toEqual([expect.stringContaining('from a snapshot')]);
      expect(readdirSync(tmpdir())).toEqual([]);
    },
  );

  it('gets the rest from the watch if the backlog gives up', async () => {
    const { root } = history;
    const { lines, last } = await follow(root, 'every-revision', async function* (...request) {
      for await (const events of backlogOf(root.caller, () => {})(...request)) {
        yield events;
        break;
      }
      return false;
    });
    expect(lines).toEqual(history.expected('/', known + 1, last));
  });

  it.each(['before', 'after'])('notices a restore just %s the backlog', async (when) => {
    const other = await startLongHistory(release, SEED + 1);
    onTestFinished(() => other.stop());
    await other.churn(when === 'before' ? 15_000 : 100);
    const link = await startSwitchedLink(history.etcd.endpoint);
    onTestFinished(() => link.close());
    const client = clientOf(link);
    const reading = follow(client, APP, async function* (...request) {
      if (when === 'before') link.switchTo(other.etcd.endpoint);
      const isComplete = yield* backlogOf(client.caller, () => {})(...request);
      link.switchTo(other.etcd.endpoint);
      return isComplete;
    });
    await expect(reading).rejects.toThrow(RollbackError);
  });

  it('loses no change as backup follow', async () => {
    const last = await history.churn(0);
    const argv = ['backup', 'follow', '--to', store(), '--interval=200ms', ...connection()];
    const follower = startBinary('etcdkit', [...argv, '-wjson']);
    onTestFinished(() => void follower.child.kill('SIGKILL'));
    await follower.until(`"revision":${last}`);
    follower.child.kill('SIGTERM');
    const { stdout, stderr } = await follower.done;
    expect(`${stdout}${stderr}`).toContain('from a snapshot');
    const question = ['history', '/', '--prefix', '-wjsonl', `--rev=${known + 1}..${last}`];
    const changesOf = async (...source: string[]) =>
      `${(await runBinary('etcdkit', [...question, ...source])).stdout}`
        .trimEnd()
        .split('\n')
        .slice(0, -1);
    const stored = await changesOf('--from', store());
    expect(stored).toHaveLength(history.expected('/', known + 1, last).length);
    expect(stored).toEqual(await changesOf(...connection()));
  });

  it('loses no change as a standby', async () => {
    const last = await history.churn(0);
    standby = await startStandby(standby.dataDir);
    const client = clientOf(standby);
    await until('the standby has caught up', () => hasRevision(client, last));
    const lines: string[] = [];
    const source = new ClusterSource({ client, name: '' });
    for await (const changes of source.changes({ range: ALL, from: known + 1 }))
      lines.push(...changes.map(({ isDelete, keyValue }) => lineOf(isDelete, keyValue)));
    expect(lines).toEqual(history.expected('/', known + 1, last));
  });
});
