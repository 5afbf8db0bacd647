import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { IS_WINDOWS } from '../../src/base/platform/system.js';
import { PEER_PATHS, PEER_TEXTS } from '../../src/protocol/net/peer-paths.js';
import { controlPlane } from '../commands/recovery/node.js';
import { freePort } from '../support/loopback.js';
import { mockService } from '../tools/backup/s3/mock-bucket.js';
import { expectRefusal } from './support.js';

/*
 * The restore of a node must not replace a cluster that still serves. The peers here are scripted
 * servers; `commands/recovery/living-cluster.interop.test.ts` asks real ones.
 */

const OWN_URL = 'http://127.0.0.1:2380';
const BUMP = '--bump-revision=1000000000 --mark-compacted';

/**
 * `electing` runs without a leader, `serving` also answers a linearizable read, and `restored` has
 * compacted the revisions of the backup. `bumped` has compacted only those below the bump, as
 * after an earlier restore. `foreign` is another program on the port.
 */
type State = 'stopped' | 'foreign' | 'electing' | 'learner' | 'serving' | 'bumped' | 'restored';

/** Restores the node cp1, whose peers m0 and m1 are in these states. */
async function restoreBeside(states: readonly State[], flags: string) {
  const { node, secret, backUpNode, restore } = await controlPlane();
  await secret('db', 'key1');
  await backUpNode();
  node.lose();
  const members = [{ id: 255, name: 'cp1', peerURLs: [OWN_URL], isLearner: false }];
  for (const [at, state] of states.entries()) {
    const { url } =
      state === 'stopped'
        ? { url: `http://127.0.0.1:${await freePort()}` }
        : await mockService(({ target, body }, response) => {
            if (state === 'foreign') return response.end('<html></html>');
            if (target === PEER_PATHS.members) return response.end(JSON.stringify(members));
            if (target === PEER_PATHS.hashKeyValues) {
              const isOld = state === 'bumped' && JSON.parse(String(body)).revision < 1e9;
              const text =
                state === 'restored' || isOld ? PEER_TEXTS.compacted : PEER_TEXTS.futureRevision;
              return response.writeHead(400).end(text);
            }
            return response.writeHead(['serving', 'restored'].includes(state) ? 200 : 500).end();
          });
    members.push({ id: at + 1, name: `m${at}`, peerURLs: [url], isLearner: state === 'learner' });
  }
  const cluster = members.map(({ name, peerURLs }) => `${name}=${peerURLs}`);
  const result = await restore(`${node.flag} --with-files --initial-cluster=${cluster} ${flags}`);
  return { ...result, written: [node.data, node.manifests].map((path) => existsSync(path)) };
}

describe.skipIf(IS_WINDOWS)('the restore of one of three nodes', () => {
  it.each<[State[], string]>([
    [['electing', 'electing'], ''],
    // Its quorum may be with members that the backup lacks.
    [['serving', 'stopped'], ''],
    [['serving', 'serving'], BUMP],
    [['bumped', 'bumped'], BUMP],
    // Without a large bump, a compaction does not show a restore.
    [['restored', 'restored'], '--bump-revision=1000 --mark-compacted'],
  ])('writes nothing beside %j %s', async (states, flags) => {
    const result = await restoreBeside(states, flags);
    expectRefusal(result, /still has a quorum with m0.*member remove ff/s);
    expect(result.written).toEqual([false, false]);
  });

  it.each<[State[], string, RegExp]>([
    [['stopped', 'stopped'], '', /^$/],
    [['restored', 'restored'], BUMP, /^$/],
    [['serving', 'serving'], '--replace-cluster', /^$/],
    [['electing', 'learner'], '', /etcd still runs on m0 and m1, without a quorum/],
    [['electing', 'foreign'], '', /could not be asked \(m1: /],
  ])('goes on beside %j %s', async (states, flags, warning) => {
    const { exitCode, stderr, written } = await restoreBeside(states, flags);
    expect({ exitCode, written }, stderr).toEqual({ exitCode: 0, written: [true, true] });
    expect(stderr.replace(/.*the backups have no files of m0, m1.*\n/, '')).toMatch(warning);
  });
});
