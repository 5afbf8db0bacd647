import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { boolFlag, valueFlag } from '../../cli/args/flags.js';
import { ProxyCommand } from '../../cli/proxy-command.js';

const FLAGS = {
  'listen-addr': valueFlag('string', '127.0.0.1:23790', 'listen address'),
  'discovery-srv': valueFlag('string', '', 'DNS domain used to bootstrap initial cluster'),
  'discovery-srv-name': valueFlag('string', '', 'service name to query when using DNS discovery'),
  'insecure-discovery': boolFlag('accept insecure SRV records'),
  'trusted-ca-file': valueFlag(
    'string',
    '',
    'file with the trusted CAs of the servers that --discovery-srv finds',
  ),
  endpoints: valueFlag('strings', '127.0.0.1:2379', 'comma separated etcd cluster endpoints'),
  'retry-delay': valueFlag(
    'duration',
    '1m0s',
    'duration of delay before retrying failed endpoints',
  ),
};

/** `gateway start`: runs a TCP proxy in front of a cluster. */
export default class GatewayStart extends ProxyCommand<typeof FLAGS> {
  static override summary = 'start the gateway';
  static override usage = 'gateway start';
  static override examples = [
    '<%= config.bin %> gateway start --endpoints 10.0.0.1:2379,10.0.0.2:2379',
  ];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { startGateway } = await import('../../proxy/gateway.js');
    const argv = [this.invocation.program, ...process.argv.slice(2)];
    await this.serve((host) => startGateway(flags, argv, host));
  }
}
