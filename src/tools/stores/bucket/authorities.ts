import { TextError } from '../../../base/decode-text.js';
import { isSystemError } from '../../../base/platform/errno.js';
import type { BucketOptions } from './bucket.js';
import type { BucketKind } from './bucket-kind.js';

/**
 * Returns the additional certificate authorities to trust for the connection to a bucket, for
 * example that of a company's own S3 service or proxy. They come from `SSL_CERT_FILE` and, for S3,
 * `AWS_CA_BUNDLE`, as with other cloud tools. Returns undefined if there are none.
 */
export async function trustedAuthorities(
  { authoritiesVariable }: BucketKind,
  { environment, readText, onWarning }: BucketOptions,
): Promise<string[] | undefined> {
  // These environment variables often name files that no longer exist, so an unreadable file is no
  // error. That is safe: without the file, fewer servers are trusted, never more.
  const certificatesIn = async (path: string | undefined): Promise<string[]> => {
    if (!path) return [];
    const text = await readText(path).catch((error: unknown) => {
      if (!isSystemError(error) && !(error instanceof TextError)) throw error;
    });
    return text?.includes('CERTIFICATE-----') ? [text] : [];
  };
  const bundle = authoritiesVariable && environment[authoritiesVariable];
  const own = await certificatesIn(bundle);
  if (bundle && own.length === 0) {
    onWarning?.(`${authoritiesVariable}: no certificate in PEM can be read from ${bundle}`);
  }
  own.push(...(await certificatesIn(environment.SSL_CERT_FILE)));
  if (own.length === 0) return undefined;
  // Node.js ignores NODE_EXTRA_CA_CERTS for a connection that is given its own list of authorities,
  // so the list must include that file too.
  return [...(await certificatesIn(environment.NODE_EXTRA_CA_CERTS)), ...own];
}
