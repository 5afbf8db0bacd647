import { TextError } from '../../../base/decode-text.js';
import { isSystemError } from '../../../base/platform/errno.js';
import type { BucketOptions } from './bucket.js';

/**
 * Returns the certificate authorities in `SSL_CERT_FILE` and, for S3, `AWS_CA_BUNDLE`; undefined if
 * there are none.
 */
export async function trustedAuthorities(
  location: string,
  { environment, readText, onWarning }: BucketOptions,
): Promise<string[] | undefined> {
  // Such variables are often stale. Without their files, fewer servers are trusted, never more.
  const certificatesIn = async (path: string | undefined): Promise<string[]> => {
    if (!path) return [];
    const text = await readText(path).catch((error: unknown) => {
      if (!isSystemError(error) && !(error instanceof TextError)) throw error;
    });
    return text?.includes('CERTIFICATE-----') ? [text] : [];
  };
  const bundle = /^s3:/i.test(location) ? environment.AWS_CA_BUNDLE : undefined;
  const own = await certificatesIn(bundle);
  if (bundle && own.length === 0) {
    onWarning?.(`AWS_CA_BUNDLE: no certificate in PEM can be read from ${bundle}`);
  }
  own.push(...(await certificatesIn(environment.SSL_CERT_FILE)));
  if (own.length === 0) return undefined;
  // A list of authorities replaces what Node.js has read from this variable.
  return [...(await certificatesIn(environment.NODE_EXTRA_CA_CERTS)), ...own];
}
