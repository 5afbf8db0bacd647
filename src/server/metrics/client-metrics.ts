import type { MetricRegistry } from '../../base/metrics/registry.js';
import type { Clients } from '../../protocol/grpc/clients/clients.js';
import type { ListClientsResponse, RuleUsage } from '../../protocol/proto/gen/etcdkitpb/clients.js';

/** Adds the totals of all clients. They have no labels, because clients come and go. */
export function addClientMetrics(registry: MetricRegistry, clients: Clients): void {
  const add = (type: 'counter' | 'gauge', name: string, help: string, read: () => number): void =>
    registry.collected(type, name, help, () => [{ labels: {}, value: read() }]);
  add('gauge', 'etcdkit_clients_connections', 'Open connections of clients.', () => clients.size);
  add(
    'gauge',
    'etcdkit_clients_memory_bytes',
    'Memory that the clients hold.',
    () => clients.budget.usedBytes,
  );
  add(
    'gauge',
    'etcdkit_clients_memory_budget_bytes',
    'Memory that the clients may hold together.',
    () => clients.budget.capacity,
  );
  add(
    'counter',
    'etcdkit_clients_refusals_total',
    'Refusals because of a rule or of the share of a client.',
    () => clients.refusals,
  );
  add(
    'counter',
    'etcdkit_clients_cut_off_total',
    'Connections that were closed to free memory.',
    () => clients.cutOffs,
  );
}

/** The labels come from the rules in force, never from clients. */
export function addLimitMetrics(
  registry: MetricRegistry,
  status: () => Pick<ListClientsResponse, 'limitsError' | 'rules'>,
): void {
  const counter = (name: string, help: string, read: (rule: RuleUsage) => number): void =>
    registry.collected('counter', name, help, () =>
      status().rules.map((rule) => ({
        labels: { rule: rule.name, mode: rule.onlyCounts ? 'count' : 'enforce' },
        value: read(rule),
      })),
    );
  counter(
    'etcdkit_limit_matched_total',
    'Requests and new watchers to which a rule applied.',
    ({ matched }) => matched,
  );
  counter(
    'etcdkit_limit_delayed_total',
    'Requests and messages of streams that a rule delayed, or would have delayed.',
    ({ delayed }) => delayed,
  );
  counter(
    'etcdkit_limit_refused_total',
    'Requests, watchers and connections that a rule refused, or would have refused.',
    ({ refused }) => refused,
  );
  registry.collected(
    'gauge',
    'etcdkit_limits_file_valid',
    'Whether the present content of the limits file is in force.',
    () => [{ labels: {}, value: status().limitsError === '' ? 1 : 0 }],
  );
}
