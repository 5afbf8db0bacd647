import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ProxyCommand } from '../../cli/bases/proxy-command.js';

const FLAGS = {
  'listen-addr': valueFlag('string', '127.0.0.1:23790', 'host and port on which to accept clients'),
  'metrics-addr': valueFlag('string', '', 'URL of another listener for metrics and health checks'),
  'advertise-client-url': valueFlag(
    'string',
    '127.0.0.1:23790',
    'address of the proxy in the list of members; empty: list the members of the cluster',
  ),
  'resolver-prefix': valueFlag('string', '', 'prefix under which the proxies register themselves'),
  'resolver-ttl': valueFlag('int', '0', 'TTL of the registration in seconds'),
  namespace: valueFlag('string', '', 'prefix that the proxy adds to all keys'),
  'data-dir': valueFlag('string', 'default.proxy', 'directory for generated certificates'),
  'enable-pprof': boolFlag('serve profiles of the proxy below /debug/pprof/'),
  debug: boolFlag('enable debug logging'),

  endpoints: valueFlag(
    'strings',
    '127.0.0.1:2379',
    'addresses of the members, separated by commas',
  ),
  'endpoints-auto-sync-interval': valueFlag(
    'duration',
    '0s',
    'interval at which the endpoints are updated from the list of members; 0: never',
  ),
  'discovery-srv': valueFlag('string', '', 'DNS domain with SRV records of the cluster'),
  'discovery-srv-name': valueFlag('string', '', 'suffix of the service name in SRV records'),
  'insecure-discovery': boolFlag('also use members from SRV records that fail the TLS check'),
  'dial-keepalive-time': valueFlag('duration', '0s', 'interval of pings to the cluster; 0: none'),
  'dial-keepalive-timeout': valueFlag(
    'duration',
    '20s',
    'how long to wait for the cluster to answer',
  ),
  'permit-without-stream': boolFlag('send pings to the cluster also while no calls are open'),
  'max-send-bytes': valueFlag('int', '1572864', 'maximum size of a request to the cluster'),
  'max-recv-bytes': valueFlag('int', '2147483647', 'maximum size of a response from the cluster'),

  cert: valueFlag('string', '', 'certificate for connections to the cluster'),
  key: valueFlag('string', '', 'key of --cert'),
  cacert: valueFlag('string', '', 'file with the trusted CAs of the cluster'),
  'insecure-skip-tls-verify': boolFlag('accept any certificate of the cluster (only for tests)'),

  'cert-file': valueFlag('string', '', 'certificate for client connections'),
  'key-file': valueFlag('string', '', 'key of --cert-file'),
  'trusted-ca-file': valueFlag('string', '', 'file with the trusted CAs of clients'),
  'client-crl-file': valueFlag('string', '', 'file with the revoked certificates of clients'),
  'auto-tls': boolFlag('generate a certificate for client connections'),
  'self-signed-cert-validity': valueFlag(
    'uint',
    '1',
    'years for which the certificate of --auto-tls is valid',
  ),
  'listen-cipher-suites': valueFlag('strings', '', 'comma separated TLS cipher suites for clients'),
  'tls-min-version': valueFlag('string', 'TLS1.2', 'minimum TLS version for clients'),
  'tls-max-version': valueFlag('string', '', 'maximum TLS version for clients'),

  'grpc-keepalive-min-time': valueFlag(
    'duration',
    '5s',
    'minimum interval between pings from a client',
  ),
  'grpc-keepalive-interval': valueFlag('duration', '2h0m0s', 'interval of pings to clients'),
  'grpc-keepalive-timeout': valueFlag('duration', '20s', 'how long to wait for a client to answer'),
  'max-concurrent-streams': valueFlag(
    'uint',
    '4294967295',
    'maximum number of concurrent calls per client',
  ),

  'cache-max-age': valueFlag(
    'duration',
    '1s',
    'how long a read is answered from the cache without asking the cluster; 0 turns the cache off',
  ),
  'experimental-serializable-ordering': boolFlag(
    'make sure that the revisions of serializable reads never decrease',
  ),
  'experimental-enable-grpc-logging': boolFlag('log all requests and responses'),
  'experimental-leasing-prefix': valueFlag(
    'string',
    '',
    'prefix of the keys that let the proxy answer linearizable reads from a cache',
  ),
};

/**
 * `grpc-proxy start`: runs a gRPC proxy in front of a cluster, which takes load off the members by
 * caching reads and merging watches. The proxy itself is in `server/proxy/`.
 */
export default class GrpcProxyStart extends ProxyCommand<typeof FLAGS> {
  static override summary = 'Serves the API of a cluster, caching reads and sharing watches';
  static override usage = 'grpc-proxy start';
  static override examples = [
    '<%= config.bin %> grpc-proxy start --endpoints 10.0.0.1:2379,10.0.0.2:2379',
  ];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { startGrpcProxy } = await import('../../server/proxy/grpc-proxy.js');
    await this.serve((host) => startGrpcProxy(flags, host));
  }
}
