import { errorMessage } from '../base/errors.js';
import { readAtOnce } from '../base/platform/files/read-at-once.js';
import { nodeTls } from '../protocol/tls/node-tls.js';
import type { ClientOptions } from './client.js';
import { ClientConfigError } from './errors.js';

/**
 * Replaces the paths among the settings of TLS by what the files hold.
 * @throws ClientConfigError if no connection could be made with these settings
 */
export function withTlsFiles(options: ClientOptions): ClientOptions {
  const { tls, endpoints } = options;
  const isPlain = /^(http|unix):/.test(String(endpoints));
  if (typeof tls !== 'object' || tls === null || isPlain) return options;
  const ca = pemOf('ca', tls.ca) ?? pemOf('cacert', tls.cacert);
  const [cert, key] = [pemOf('cert', tls.cert), pemOf('key', tls.key)];
  try {
    if (cert !== undefined && key !== undefined) nodeTls().createSecureContext({ cert, key });
  } catch (error) {
    throw new ClientConfigError(`tls.cert and tls.key cannot be used: ${errorMessage(error)}`);
  }
  return { ...options, tls: { ...tls, ...(ca === undefined ? {} : { ca }), cert, key } };
}

function pemOf(name: string, given: string | Buffer | undefined): string | Buffer | undefined {
  if (typeof given !== 'string' || given === '' || given.includes('-----BEGIN')) return given;
  let content: Buffer;
  try {
    content = readAtOnce(given);
  } catch (error) {
    // What was given for the key may be the key in another format, which must stay out of errors.
    const reason = name === 'key' ? '' : `: ${errorMessage(error)}`;
    throw new ClientConfigError(`tls.${name} is neither PEM nor the path of a file${reason}`);
  }
  if (content.includes('-----BEGIN')) return content;
  throw new ClientConfigError(`tls.${name} names a file that is not PEM: ${given}`);
}
