import { readFileSync } from 'node:fs';
import { toUtf8 } from '../../../base/decode-text.js';
import { isError } from '../../../base/errors.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import { serverCertificates } from '../../../client/server-certificates.js';
import type { ClientTlsOptions } from '../../../client/transport/connection-options.js';
import {
  type CertificateFacts,
  certificateFacts,
} from '../../../protocol/tls/certificate-facts.js';
import { parseCertificates } from '../../../protocol/tls/key-pair.js';

/** The result of `cert inspect`. */
export interface Inspection {
  readonly certificates: readonly CertificateFacts[];
  /**
   * Why a client would reject the server's certificate; undefined for a file or a valid
   * certificate.
   */
  readonly problem: string | undefined;
}

const ADDRESS = /^[^/]+:\d+$/;

/**
 * Reads the certificates of a file. If `target` is a URL, or looks like an address and there is no
 * such file, reads the certificates of the server at that address.
 * @throws ToolError, and the errors of the connection
 */
export async function inspect(
  target: string,
  tls: ClientTlsOptions,
  timeoutMillis: number,
): Promise<Inspection> {
  const bytes = target.includes('://') ? undefined : readIfThere(target);
  const { chain, problem } =
    bytes === undefined
      ? await serverCertificates(target, tls, timeoutMillis)
      : { chain: parseCertificates(bytes), problem: undefined };
  if (chain.length === 0)
    throw new ToolError('failed', `${target}: the file contains no certificate`);
  const now = nodeClock.wallMillis();
  return { certificates: chain.map((one) => certificateFacts(one, now)), problem };
}

/** Reads a file. Returns undefined if it does not exist and the path looks like an address. */
function readIfThere(path: string): Buffer | undefined {
  try {
    return toUtf8(readFileSync(path));
  } catch (error) {
    const isAbsent = isError(error) && 'code' in error && error.code === 'ENOENT';
    if (isAbsent && ADDRESS.test(path)) return undefined;
    throw new ToolError('failed', fileErrorText('open', path, error), { cause: error });
  }
}
