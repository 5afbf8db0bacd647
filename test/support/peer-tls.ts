import { readFile } from 'node:fs/promises';
import { silentLogger } from '../../src/base/logger.js';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { nodeRandom } from '../../src/base/platform/random/node-random.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { parseMemberUrl } from '../../src/protocol/net/urls.js';
import { prepareListenerTls } from '../../src/protocol/tls/server/listener-tls.js';
import type { TlsConfig } from '../../src/protocol/tls/server/tls-config.js';
import { NO_TLS, type PeerMemberOptions } from './peer-member.js';

/** Creates the TLS settings of a member's peer connections, as its flags would. */
export async function peerTls(
  dataDir: string,
  settings: Partial<TlsConfig>,
): Promise<Pick<PeerMemberOptions, 'listenerTls' | 'dialTls'>> {
  const config = { ...NO_TLS, ...settings };
  const listenerTls = await prepareListenerTls({
    endpoint: 'peer',
    config,
    urls: [parseMemberUrl('https://127.0.0.1:0')],
    dataDir,
    readFile,
    fs: nodeFs,
    clock: nodeClock,
    random: nodeRandom,
    logger: silentLogger,
  });
  if (listenerTls === undefined) throw new Error('there is no certificate');
  return { listenerTls, dialTls: { config, listenerPair: listenerTls.source, readFile } };
}
