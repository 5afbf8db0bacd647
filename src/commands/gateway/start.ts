import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { maskedWords } from '../../base/flags/secret-flags.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ProxyCommand } from '../../cli/bases/proxy-command.js';

const FLAGS = {
  'listen-addr': valueFlag('string', '127.0.0.1:23790', 'host and port on which to accept clients'),
  'discovery-srv': valueFlag(
    'string',
    '',
    'find the members in the SRV records of this DNS domain',
  ),
  'discovery-srv-name': valueFlag('string', '', 'suffix of the service name in SRV records'),
  'insecure-discovery': boolFlag('also use members from SRV records that fail the TLS check'),
  'trusted-ca-file': valueFlag(
    'string',
    '',
    'file with the trusted CAs of the servers that --discovery-srv finds',
  ),
  endpoints: valueFlag(
    'strings',
    '127.0.0.1:2379',
    'addresses of the members, separated by commas',
  ),
  'retry-delay': valueFlag(
    'duration',
    '1m0s',
    'how long to avoid a member that could not be reached',
  ),
};

/**
 * `gateway start`: runs a TCP proxy in front of a cluster, so that clients need only one fixed
 * address although the members change. The proxy itself is in `server/proxy/`.
 */
export default class GatewayStart extends ProxyCommand<typeof FLAGS> {
  static override summary = 'Forwards TCP connections to the members of a cluster';
  static override usage = 'gateway start';
  static override examples = [
    '<%= config.bin %> gateway start --endpoints 10.0.0.1:2379,10.0.0.2:2379',
  ];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { startGateway } = await import('../../server/proxy/gateway.js');
    const argv = [
      this.invocation.program,
      ...maskedWords(process.argv.slice(2), this.declaredFlags()),
    ];
    await this.serve((host) => startGateway(flags, argv, host));
  }
}
