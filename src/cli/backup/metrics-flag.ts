import { valueFlag } from '../../base/flags/declaration.js';

/** Flag of the commands that can write their outcome to a metrics file for node_exporter. */
export const METRICS_FLAG = {
  'metrics-file': valueFlag(
    'string',
    '',
    'file for metrics about the outcome, which node_exporter reads: /var/lib/node_exporter/etcd.prom',
  ),
};
