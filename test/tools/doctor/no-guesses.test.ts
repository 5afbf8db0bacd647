import { describe, expect, it } from 'vitest';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import type { SettingsFacts } from '../../../src/tools/doctor/start-facts.js';
import { recordedLogs, recordedText } from '../../interop/outages/recordings.js';
import { cluster, server } from './facts.js';
import { logsIn } from './server-logs.js';

it.each([
  ['kube-apiserver', false],
  ['k3s-server', false],
  ['openshift-apise', false],
  ['haproxy', false],
  ['python3', true],
])('large reads from %s lead to the advice to kill it: %s', (name, isKilled) => {
  const last = {
    etcd_network_client_grpc_sent_bytes_total: 2e8,
    'grpc_server_msg_sent_total{grpc_method="Range"}': 4,
  };
  const client = {
    address: '10.0.0.1:5',
    process: { name, id: 7 },
    sentBytes: 1,
    receivedBytes: 2e8,
  };
  const [verdict] = diagnose(cluster([server(1, { last, more: { clients: [client] } })]));
  expect(verdict?.next[0]?.text).toContain(name);
  expect(verdict?.next.some(({ command }) => command === 'kill 7')).toBe(isKilled);
});

it('an image is named only if another member has it', () => {
  const facts: Facts = JSON.parse(recordedText('downgrade-of-one-member'));
  const [own] = facts.settings as [SettingsFacts];
  const step = (...settings: SettingsFacts[]) =>
    diagnose({ ...facts, settings }).find(({ id }) => id === 'version-step')?.next[0];
  expect(step(own)).toEqual({ text: expect.stringContaining('the image that it had before') });
  const image = { name: 'etcd:3.5.21-debian-12-r5', file: 'b.yaml', line: 1 };
  const other = { ...own, image, version: '3.5.21', settings: [], directory: undefined };
  expect(step(own, other)?.change?.value).toBe(image.name);
});

describe('an empty directory without settings, while one member is down', () => {
  const stepsOf = (facts: Facts) =>
    JSON.stringify(diagnose(facts).find(({ id }) => id === 'data-emptied')?.next);

  it("is not taken for that member's, because it may be a newcomer's", () => {
    const facts: Facts = JSON.parse(recordedText('volume-lost'));
    const steps = stepsOf({ ...facts, settings: undefined, logs: [] });
    expect(steps).toContain('--settings=FILE');
    expect(steps).not.toContain('member remove');
  });

  it("is that member's if its log says so", () => {
    const facts: Facts = JSON.parse(recordedText('volume-lost'));
    const logs = Object.values(recordedLogs('volume-lost')).flatMap((log) => logsIn(log));
    expect(stepsOf({ ...facts, settings: undefined, logs })).toContain('member remove');
  });
});
