import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { Timer } from '../../base/platform/time/clock.js';
import { Client, type ClientOptions } from '../../client/client.js';
import type { ClientTlsOptions } from '../../client/transport/connection-options.js';
import { parseCertificate } from '../../protocol/tls/x509/certificate.js';
import { pemBlocks } from '../../protocol/tls/x509/pem.js';
import type { GrpcProxyFlags } from './grpc-proxy-flags.js';

/** How long a client's call may wait for a member before it fails with the code Unavailable. */
const CONNECT_WAIT_MILLIS = 2000;
/** Time limit for the request that updates the endpoints. */
const SYNC_MILLIS = 5000;

/**
 * Refuses a certificate with a common name. Members would treat the common name as a user name, and
 * would run the requests of all proxy clients as that user.
 * @throws Error with etcd's text
 */
export function refuseCommonName(certificate: string, path: string): void {
  const [leaf] = pemBlocks(Buffer.from(certificate));
  const name = leaf === undefined ? '' : parseCertificate(leaf.bytes).subject.commonName;
  if (name !== '') throw new Error(`cert has non empty Common Name (${name}): ${path}`);
}

/** Creates the client that the proxy uses for all its calls. @throws ClientConfigError */
export function createClusterClient(
  endpoints: readonly string[],
  tls: ClientTlsOptions | undefined,
  flags: GrpcProxyFlags,
  logger: Logger,
): Client {
  const keepalive: Partial<ClientOptions> =
    flags['dial-keepalive-time'] > 0 ? { keepaliveMillis: flags['dial-keepalive-time'] } : {};
  return new Client({
    endpoints,
    tls,
    ...keepalive,
    ...(flags['dial-keepalive-timeout'] > 0
      ? { keepaliveTimeoutMillis: flags['dial-keepalive-timeout'] }
      : {}),
    pingsWhenIdle: flags['permit-without-stream'],
    maxSendBytes: Math.max(0, flags['max-send-bytes']),
    maxReceiveBytes: Math.max(0, flags['max-recv-bytes']),
    connectWaitMillis: CONNECT_WAIT_MILLIS,
    logger,
  });
}

/** Regularly sets the endpoints of a client to the client URLs of the cluster's voting members. */
export function syncEndpoints(client: Client, intervalMillis: number, logger: Logger): Timer {
  let isBusy = false;
  const sync = async (): Promise<void> => {
    const deadlineMillis = client.deadlineIn(SYNC_MILLIS);
    const { members } = await client.cluster.memberList(true, { deadlineMillis });
    const endpoints = members
      .filter(({ name, isLearner }) => name !== '' && !isLearner)
      .flatMap(({ clientURLs }) => clientURLs);
    if (endpoints.length === 0) return;
    client.setEndpoints(endpoints);
    logger.debug('set etcd endpoints by autoSync', { endpoints });
  };
  return client.caller.clock.setPeriodic(intervalMillis, () => {
    if (isBusy) return;
    isBusy = true;
    sync()
      .catch((error: unknown) =>
        logger.info('Auto sync endpoints failed.', { error: errorMessage(error) }),
      )
      .finally(() => {
        isBusy = false;
      });
  });
}
