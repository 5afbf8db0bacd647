import { parseGoDuration } from '../../../base/go-format.js';
import { StoreLocationError } from '../store.js';

const SCHEME = 's3:';
/**
 * Valid bucket names. Other characters cannot work, because the name is used in host names and
 * paths.
 */
const BUCKET = /^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/i;
const OPTIONS = [
  'endpoint',
  'region',
  'path-style',
  'sse',
  'sse-kms-key-id',
  'instance-role',
  'timeout',
];
const ENCRYPTIONS = ['AES256', 'aws:kms', 'aws:kms:dsse'] as const;
const IP_ADDRESS = /^[\d.]+$|^\[/;
const DEFAULT_REGION = 'us-east-1';
/** A region at Amazon becomes part of a host name. */
const AMAZON_REGION = /^[a-z0-9-]+$/i;
const DEFAULT_TIMEOUT_MILLIS = 20_000;
const MAX_TIMEOUT_MILLIS = 60 * 60 * 1000;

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
  /** How the service encrypts new objects, as parameters of the SDK's commands. */
  readonly encryption: {
    readonly ServerSideEncryption?: (typeof ENCRYPTIONS)[number];
    readonly SSEKMSKeyId?: string;
  };
  /** Whether the metadata service of the machine may be asked for credentials. */
  readonly usesInstanceRole: boolean;
  /** How long a connection may carry no data. */
  readonly timeoutMillis: number;
}

/** What an AWS profile says about the service. The URL and the environment take precedence. */
export interface ProfileDefaults {
  readonly region?: string | undefined;
  readonly endpoint?: string | undefined;
  /** The name of the profile's `services` section, if there is no such section. */
  readonly missingServices?: string | undefined;
  /** The setting `ignore_configured_endpoint_urls`. */
  readonly ignoresEndpoints?: string | undefined;
  /** `path`, `virtual` or `auto`. */
  readonly addressingStyle?: string | undefined;
}

/**
 * Parses `s3://BUCKET/PREFIX?endpoint=URL&region=R&path-style=true&sse=AES256&sse-kms-key-id=ID`.
 * What the URL does not say is taken from the environment, or else from the profile.
 * @throws StoreLocationError
 */
export function parseS3Location(
  text: string,
  environment: Environment,
  profile: ProfileDefaults = {},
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
    profile.region ||
    DEFAULT_REGION;
  const prefix = prefixOf(url);
  const endpoint = options.get('endpoint') || configuredEndpoint(environment, profile);
  // An unset variable in the URL must not send the backups to Amazon.
  if (endpoint === undefined && options.has('endpoint')) {
    throw new StoreLocationError('the endpoint is empty; leave it out for a bucket at Amazon');
  }
  const service = serviceUrl(endpoint, region);
  const style = booleanOf(options, 'path-style');
  const usesPath = pathStyle(style, profile, endpoint !== undefined, bucket, service);
  return {
    bucket,
    prefix,
    region,
    bucketUrl: bucketUrl(service, bucket, usesPath),
    encryption: encryptionOf(options),
    usesInstanceRole: booleanOf(options, 'instance-role') ?? false,
    timeoutMillis: timeoutOf(options.get('timeout')),
  };
}

function configuredEndpoint(
  environment: Environment,
  { endpoint, missingServices, ignoresEndpoints }: ProfileDefaults,
): string | undefined {
  const ignores = environment.AWS_IGNORE_CONFIGURED_ENDPOINT_URLS || ignoresEndpoints;
  if (ignores?.toLowerCase() === 'true') return undefined;
  const variable = environment.AWS_ENDPOINT_URL_S3 || environment.AWS_ENDPOINT_URL;
  if (variable || missingServices === undefined) return variable || endpoint;
  throw new StoreLocationError(`the AWS configuration has no [services ${missingServices}]`);
}

function booleanOf(options: ReadonlyMap<string, string>, name: string): boolean | undefined {
  const text = options.get(name);
  if (text === undefined) return undefined;
  if (text === 'true' || text === 'false') return text === 'true';
  throw new StoreLocationError(`${name} is true or false, not "${text}"`);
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
    if (!AMAZON_REGION.test(region)) throw new StoreLocationError(`"${region}" is not a region`);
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
  option: boolean | undefined,
  { addressingStyle }: ProfileDefaults,
  isOtherService: boolean,
  bucket: string,
  { hostname }: URL,
): boolean {
  if (option === undefined) {
    if (addressingStyle === 'virtual') return IP_ADDRESS.test(hostname) || bucket.includes('.');
    return addressingStyle === 'path' || isOtherService || bucket.includes('.');
  }
  if (!option && IP_ADDRESS.test(hostname)) {
    throw new StoreLocationError(
      `path-style=false needs a host name, and ${hostname} is an address`,
    );
  }
  return option;
}

function bucketUrl({ protocol, host, pathname }: URL, bucket: string, usesPath: boolean): string {
  const path = pathname.replace(/\/+$/, '');
  return usesPath
    ? `${protocol}//${host}${path}/${bucket}`
    : `${protocol}//${bucket}.${host}${path}`;
}

function encryptionOf(options: ReadonlyMap<string, string>): S3Location['encryption'] {
  const keyId = options.get('sse-kms-key-id');
  const text = options.get('sse') ?? (keyId === undefined ? undefined : 'aws:kms');
  if (text === undefined) return {};
  const encryption = ENCRYPTIONS.find((each) => each === text);
  if (encryption === undefined) {
    throw new StoreLocationError(`sse is ${ENCRYPTIONS.join(', ')}, not "${text}"`);
  }
  if (keyId === undefined) return { ServerSideEncryption: encryption };
  if (keyId === '') throw new StoreLocationError('sse-kms-key-id is empty');
  if (encryption === 'AES256') throw new StoreLocationError('sse-kms-key-id excludes sse=AES256');
  return { ServerSideEncryption: encryption, SSEKMSKeyId: keyId };
}
