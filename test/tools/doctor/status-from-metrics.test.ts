import { expect, it } from 'vitest';
import {
  leaderlessStatus,
  membersIn,
} from '../../../src/tools/doctor/collect/status-from-metrics.js';
import { parseMetrics } from '../../../src/tools/doctor/series/metrics.js';

const METRICS = `etcd_server_id{server_id="a1"} 1
etcd_server_version{server_version="3.7.1"} 1
etcd_server_has_leader 0
etcd_network_known_peers{Local="a1",Remote="a2"} 1
etcd_network_known_peers{Local="a1",Remote="a3"} 1
etcd_network_known_peers{Local="a1",Remote="a4"} 0
etcd_mvcc_db_total_size_in_bytes 20480
`;

it('the metrics provide the status of a member that has no leader', () => {
  const samples = parseMetrics(METRICS);
  expect(leaderlessStatus(samples)).toMatchObject({
    memberId: 'a1',
    leaderId: '',
    version: '3.7.1',
    databaseBytes: 20480,
  });
  expect(membersIn(samples).map(({ id }) => id)).toEqual(['a1', 'a2', 'a3']);
  expect(leaderlessStatus({ ...samples, etcd_server_has_leader: 1 })).toBeUndefined();
});
