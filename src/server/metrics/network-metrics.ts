import type { MetricRegistry } from '../../base/metrics/registry.js';

/** Metrics of client traffic. */
export function networkMetrics(registry: MetricRegistry) {
  return {
    clientReceivedBytes: registry.counter(
      'etcd_network_client_grpc_received_bytes_total',
      'The total number of bytes received from grpc clients.',
    ),
    clientSentBytes: registry.counter(
      'etcd_network_client_grpc_sent_bytes_total',
      'The total number of bytes sent to grpc clients.',
    ),
    /** Labels: the direction (`receive` or `send`) and the API (`watch` or `lease-keepalive`). */
    streamFailures: registry.labelledCounter(
      'etcd_network_server_stream_failures_total',
      'The total number of stream failures from the local server.',
      'Type',
      'API',
    ),
  };
}
