import { parseGoDuration } from '../../../base/go-format.js';
import { HOUR } from '../../../base/period.js';
import { hasLogin, shownLocation, withoutUrlSecrets } from '../../../base/url-secrets.js';
import { StoreLocationError } from '../store.js';
import { type BucketKind, urlFormOf } from './bucket-kind.js';

/*
 * Parses the parts of a bucket's URL that are the same for all clouds, as in
 * `s3://backups/prod?endpoint=minio:9000&timeout=30s`. Each cloud's own location file adds its
 * options.
 */

const COMMON_OPTIONS = ['instance-role', 'timeout'];
const DEFAULT_TIMEOUT_MILLIS = 20_000;
const MAX_TIMEOUT_MILLIS = HOUR;
const LOOPBACK = /^(127(\.\d+){3}|\[::1\]|localhost)$/;

/** What the URLs of all clouds say. */
export interface BucketLocation {
  readonly bucket: string;
  /** `SCHEME://BUCKET`, as shown to users. */
  readonly title: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
  /** Whether the metadata service of the machine may be asked for credentials. */
  readonly usesInstanceRole: boolean;
  /** How long a connection may carry no data. */
  readonly timeoutMillis: number;
}

type UrlOptions = ReadonlyMap<string, string>;

/**
 * Parses `SCHEME://BUCKET/PREFIX?OPTION=VALUE&...`.
 * @throws StoreLocationError
 */
export function parseBucketUrl(
  text: string,
  kind: BucketKind,
): { readonly location: BucketLocation; readonly options: UrlOptions } {
  const { scheme, noun } = kind;
  // This precedes parsing, which would take the rest of a key with a slash for the prefix.
  if (hasLogin(text)) {
    throw new StoreLocationError(`access keys belong in the environment, not in the ${noun} URL`);
  }
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol !== `${scheme}:` || url.host === '' || url.hash !== '') {
    throw new StoreLocationError(`a ${noun} is given as ${urlFormOf(kind)}?OPTION=VALUE&...`);
  }
  const bucket = url.host;
  if (!kind.names.test(bucket)) {
    throw new StoreLocationError(`"${bucket}" cannot be the name of a ${noun}`);
  }
  const options = optionsOf(url, kind);
  const location = {
    bucket,
    title: `${scheme}://${bucket}`,
    prefix: prefixOf(url),
    usesInstanceRole: booleanOf(options, 'instance-role') ?? false,
    timeoutMillis: timeoutOf(options.get('timeout')),
  };
  return { location, options };
}

export function booleanOf(options: UrlOptions, name: string): boolean | undefined {
  const text = options.get(name);
  if (text === undefined) return undefined;
  if (text === 'true' || text === 'false') return text === 'true';
  throw new StoreLocationError(`${name} is true or false, not "${text}"`);
}

/**
 * Returns the endpoint in the URL, or else the configured one; undefined for the cloud's own.
 * @param cloud the name of the cloud, for messages
 * @throws StoreLocationError
 */
export function endpointOf(
  options: UrlOptions,
  configured: () => string | undefined,
  cloud: string,
): URL | undefined {
  const endpoint = options.get('endpoint') || configured();
  if (!endpoint) {
    if (!options.has('endpoint')) return undefined;
    // `endpoint=$VARIABLE` with an unset variable must not send backups that were meant for a
    // private service to the public cloud.
    throw new StoreLocationError(`the endpoint is empty; leave it out for a bucket at ${cloud}`);
  }
  const text = endpoint.includes('://') ? endpoint : `https://${endpoint}`;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (hasLogin(text)) {
    throw new StoreLocationError('the endpoint must not contain a user name or a password');
  }
  if (url === undefined || !/^https?:$/.test(url.protocol)) {
    const shown = shownLocation(endpoint);
    throw new StoreLocationError(`the endpoint "${shown}" is not an http or https URL`);
  }
  return url;
}

/** Returns a service's URL without a query, and without a slash at its end. */
export function rootOf({ origin, pathname }: URL): string {
  return origin + pathname.replace(/\/+$/, '');
}

/**
 * Requires HTTPS or loopback for an endpoint that gets an access token. Anybody who sees a token
 * can use it for any request, whereas a signature, as S3 uses it, is valid only for one request.
 * @throws StoreLocationError if the token would cross the network in the clear
 */
export function requireSafeForTokens({ protocol, hostname }: URL): void {
  if (protocol === 'https:' || LOOPBACK.test(hostname)) return;
  throw new StoreLocationError(`an access token is sent to ${hostname} only with https`);
}

function timeoutOf(text: string | undefined): number {
  if (text === undefined) return DEFAULT_TIMEOUT_MILLIS;
  const message = `timeout is a duration such as 30s, at most 1h, not "${text}"`;
  let millis: number;
  try {
    millis = Math.ceil(parseGoDuration(text) / 1e6);
  } catch (error) {
    throw new StoreLocationError(message, { cause: error });
  }
  if (millis <= 0 || millis > MAX_TIMEOUT_MILLIS) throw new StoreLocationError(message);
  return millis;
}

function optionsOf({ search }: URL, { scheme, options }: BucketKind): UrlOptions {
  // No option needs a secret, and the message about an invalid option quotes its value.
  const searchParams = new URLSearchParams(withoutUrlSecrets(search));
  const known = ['endpoint', ...options, ...COMMON_OPTIONS];
  for (const name of searchParams.keys()) {
    if (known.includes(name)) continue;
    const only = known.join(', ');
    throw new StoreLocationError(`"${name}" is not an option of ${scheme}:// URLs, only ${only}`);
  }
  return new Map(searchParams);
}

function prefixOf({ pathname }: URL): string {
  let decoded: string;
  try {
    decoded = decodeURIComponent(pathname);
  } catch {
    throw new StoreLocationError(`the path ${pathname} has a wrong escape sequence`);
  }
  const trimmed = decoded.replace(/^\/+|\/+$/g, '');
  return trimmed === '' ? '' : `${trimmed}/`;
}
