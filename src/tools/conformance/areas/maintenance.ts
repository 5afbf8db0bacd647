import { parseRelease, seriesText } from '../../../base/release.js';
import { EtcdError } from '../../../protocol/proto/errors.js';
import { DowngradeRequest_DowngradeAction as Action } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { HealthCheckResponse_ServingStatus as Serving } from '../../../protocol/proto/gen/health/v1/health.js';
import { SERVICES } from '../../../protocol/proto/services.js';
import { type Area, NotCheckable } from '../check.js';
import { expectEqual, expectThat } from '../expect.js';

/** The magic number in each meta page of etcd's database file. The first page is a meta page. */
const BBOLT_MAGIC = 0xed0cdaed;
const BBOLT_MAGIC_OFFSET = 16;

/**
 * The checks of `conformance` for the calls that operators use: status, members, alarms, hashes,
 * snapshots and health. They change nothing but their own keys.
 */
export const MAINTENANCE: Area = {
  name: 'maintenance',
  checks: [
    {
      name: 'a server reports its version, leader and size',
      async run({ client, options }) {
        const { version, leader, dbSize, raftTerm } = await client.maintenance.status(options);
        expectThat(parseRelease(version)?.patch !== undefined, `the version is "${version}"`);
        expectThat(leader !== 0n, 'it names no leader');
        expectThat(dbSize > 0, 'the size of the database is 0');
        expectThat(raftTerm > 0, 'the Raft term is 0');
      },
    },
    {
      name: 'a server reports its quota and the version of its storage',
      since: '3.6',
      async run({ client, options }) {
        const { dbSizeQuota, storageVersion } = await client.maintenance.status(options);
        expectThat(dbSizeQuota > 0, 'the quota is 0');
        expectThat(storageVersion !== '', 'the version of the storage is missing');
      },
    },
    {
      name: 'the members of the cluster can be listed',
      async run({ client, options }) {
        const { members } = await client.cluster.memberList(true, options);
        const hasAddress = members.some(({ clientURLs }) => clientURLs.length > 0);
        expectThat(hasAddress, 'no member has an address for clients');
      },
    },
    {
      name: 'alarms can be listed',
      run: async ({ client, options }) => void (await client.maintenance.alarmList(options)),
    },
    {
      name: 'members can be compared by a hash of their keys',
      async run(trial) {
        const revision = await trial.write('a');
        const hash = () => trial.client.maintenance.hashKv(revision, trial.options);
        const before = await hash();
        await trial.write('a', 'changed');
        expectEqual('the hash of the same revision', (await hash()).hash, before.hash);
        const { hash: later } = await trial.client.maintenance.hashKv(0, trial.options);
        expectThat(later !== before.hash, 'a write does not change the hash');
      },
    },
    {
      name: 'a snapshot can be saved',
      async run({ client, options }) {
        // Read only the beginning: the database may be large.
        for await (const { blob } of client.maintenance.snapshot(options)) {
          const isDatabase =
            blob.length > BBOLT_MAGIC_OFFSET + 4 &&
            blob.readUInt32LE(BBOLT_MAGIC_OFFSET) === BBOLT_MAGIC;
          expectThat(isDatabase, 'it does not begin like a database file of etcd');
          return;
        }
        expectThat(false, 'it is empty');
      },
    },
    {
      name: 'a downgrade can be validated',
      since: '3.5',
      async run({ client, options, server }) {
        const release = parseRelease(server.version);
        if (release === undefined) throw new NotCheckable('unknown version');
        const version = seriesText({ ...release, minor: release.minor - 1 });
        const request = { action: Action.VALIDATE, version };
        await client.maintenance.downgrade(request, options).catch((error: unknown) => {
          // Accept a refusal: the cluster may run an older version than this member, or be
          // downgraded already.
          if (!(error instanceof EtcdError)) throw error;
        });
      },
    },
    {
      name: 'the health service of gRPC says that the server is serving',
      async run({ client, options }) {
        const { status } = await client.call(SERVICES.health.check, { service: '' }, options);
        expectEqual('the status', status, Serving.SERVING);
      },
    },
  ],
};
