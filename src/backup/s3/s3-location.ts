import { StoreLocationError } from '../store.js';

const SCHEME = 's3:';
/**
 * Valid bucket names. Other characters cannot work, because the name is used in host names and
 * paths.
 */
const BUCKET = /^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/i;
const OPTIONS = ['endpoint', 'region', 'path-style', 'sse', 'sse-kms-key-id'];
const ENCRYPTIONS = ['AES256', 'aws:kms', 'aws:kms:dsse'];
const IP_ADDRESS = /^[\d.]+$|^\[/;
const DEFAULT_REGION = 'us-east-1';

/** Environment variables. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** The bucket and the prefix of a store, and how to reach the service that has them. */
export interface S3Location {
  readonly bucket: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
  readonly region: string;
  /** URL of the bucket, without a slash at its end. */
  readonly bucketUrl: string;
  /** Request headers that tell the service how to encrypt new objects. */
  readonly encryption: Readonly<Record<string, string>>;
}

/**
 * Parses `s3://BUCKET/PREFIX?endpoint=URL&region=R&path-style=true&sse=AES256&sse-kms-key-id=ID`.
 * If the URL has no endpoint or region, the missing value is taken from the environment.
 * @param profileRegion the region from the profile files, used if neither the URL nor the
 *   environment has one
 * @throws StoreLocationError
 */
export function parseS3Location(
  text: string,
  environment: Environment,
  profileRegion?: string,
): S3Location {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol !== SCHEME || url.host === '' || url.hash !== '') {
    throw new StoreLocationError('a bucket is given as s3://BUCKET/PREFIX?OPTION=VALUE&...');
  }
  if (url.username !== '' || url.password !== '') {
    throw new StoreLocationError('access keys belong in the environment, not in the bucket URL');
  }
  const bucket = url.host;
  if (!BUCKET.test(bucket))
    throw new StoreLocationError(`"${bucket}" cannot be the name of a bucket`);
  const options = optionsOf(url);
  const region =
    options.get('region') ||
    environment.AWS_REGION ||
    environment.AWS_DEFAULT_REGION ||
    profileRegion ||
    DEFAULT_REGION;
  const prefix = prefixOf(url);
  const endpoint =
    options.get('endpoint') ||
    environment.AWS_ENDPOINT_URL_S3 ||
    environment.AWS_ENDPOINT_URL ||
    undefined;
  const service = serviceUrl(endpoint, region);
  const usesPath = pathStyle(options.get('path-style'), endpoint !== undefined, bucket, service);
  return {
    bucket,
    prefix,
    region,
    bucketUrl: bucketUrl(service, bucket, usesPath),
    encryption: encryptionOf(options),
  };
}

function optionsOf({ searchParams }: URL): ReadonlyMap<string, string> {
  for (const name of searchParams.keys()) {
    if (OPTIONS.includes(name)) continue;
    const known = OPTIONS.join(', ');
    throw new StoreLocationError(`"${name}" is not an option of s3:// URLs, only ${known}`);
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

function serviceUrl(endpoint: string | undefined, region: string): URL {
  if (endpoint === undefined) {
    const domain = region.startsWith('cn-') ? 'amazonaws.com.cn' : 'amazonaws.com';
    return new URL(`https://s3.${region}.${domain}`);
  }
  const text = endpoint.includes('://') ? endpoint : `https://${endpoint}`;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url !== undefined && url.username + url.password !== '') {
    throw new StoreLocationError('the endpoint must not contain a user name or a password');
  }
  if (url === undefined || !/^https?:$/.test(url.protocol)) {
    throw new StoreLocationError(`the endpoint "${endpoint}" is not an http or https URL`);
  }
  return url;
}

/**
 * Whether the bucket name goes in the URL's path instead of its host name. This is the default in
 * two cases: for services other than Amazon's, because many have no host name per bucket, and for
 * bucket names with a dot, which do not match Amazon's wildcard certificate.
 */
function pathStyle(
  option: string | undefined,
  isOtherService: boolean,
  bucket: string,
  { hostname }: URL,
): boolean {
  if (option === undefined) return isOtherService || bucket.includes('.');
  if (option !== 'true' && option !== 'false') {
    throw new StoreLocationError(`path-style is true or false, not "${option}"`);
  }
  if (option === 'false' && IP_ADDRESS.test(hostname)) {
    throw new StoreLocationError(
      `path-style=false needs a host name, and ${hostname} is an address`,
    );
  }
  return option === 'true';
}

function bucketUrl({ protocol, host, pathname }: URL, bucket: string, usesPath: boolean): string {
  const path = pathname.replace(/\/+$/, '');
  return usesPath
    ? `${protocol}//${host}${path}/${bucket}`
    : `${protocol}//${bucket}.${host}${path}`;
}

function encryptionOf(options: ReadonlyMap<string, string>): Readonly<Record<string, string>> {
  const keyId = options.get('sse-kms-key-id');
  const encryption = options.get('sse') ?? (keyId === undefined ? undefined : 'aws:kms');
  if (encryption === undefined) return {};
  if (!ENCRYPTIONS.includes(encryption)) {
    throw new StoreLocationError(`sse is ${ENCRYPTIONS.join(', ')}, not "${encryption}"`);
  }
  const headers = { 'x-amz-server-side-encryption': encryption };
  if (keyId === undefined) return headers;
  if (encryption === 'AES256') throw new StoreLocationError('sse-kms-key-id excludes sse=AES256');
  return { ...headers, 'x-amz-server-side-encryption-aws-kms-key-id': keyId };
}
