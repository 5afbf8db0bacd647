import { valueFlag } from '../../base/flags/declaration.js';

/** Flag of the commands that can write their outcome to a metrics file for node_exporter. */
export const METRICS_FLAG = {
  'metrics-file': valueFlag(
    'string',
    '',
    'write metrics about the outcome to this file for node_exporter, such as /var/lib/node_exporter/etcd.prom',
  ),
};
