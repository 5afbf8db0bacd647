import { errorMessage } from '../../../base/errors.js';
import type { Environment } from '../../../client/proxy.js';
import {
  type BucketLocation,
  booleanOf,
  endpointOf,
  parseBucketUrl,
} from '../bucket/bucket-url.js';
import { StoreLocationError } from '../store.js';
import { loadSdk, SDK_SETTINGS } from './aws-sdk.js';
import { S3_KIND } from './s3-kind.js';

/*
 * Works out the region, the endpoint and the server-side encryption for an `s3://` URL, from the
 * URL itself, the `AWS_*` variables and the user's AWS profile.
 */

const ENCRYPTIONS = ['AES256', 'aws:kms', 'aws:kms:dsse'] as const;
const IP_ADDRESS = /^[\d.]+$|^\[/;
const DEFAULT_REGION = 'us-east-1';
/** Valid names of Amazon's regions. The name is checked because it becomes part of a host name. */
const AMAZON_REGION = /^[a-z0-9-]+$/i;

/** The bucket and the prefix of a store, and how to reach the service that has them. */
export interface S3Location extends BucketLocation {
  readonly region: string;
  /** URL of the bucket, without a slash at its end. */
  readonly bucketUrl: string;
  /** How the service encrypts new objects, as parameters of the SDK's commands. */
  readonly encryption: {
    readonly ServerSideEncryption?: (typeof ENCRYPTIONS)[number];
    readonly SSEKMSKeyId?: string;
  };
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
  /** The settings `use_fips_endpoint` and `use_dualstack_endpoint`. */
  readonly usesFips?: string | undefined;
  readonly usesDualStack?: string | undefined;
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
  const { location, options } = parseBucketUrl(text, S3_KIND);
  const { bucket } = location;
  const region =
    options.get('region') ||
    environment.AWS_REGION ||
    environment.AWS_DEFAULT_REGION ||
    profile.region ||
    DEFAULT_REGION;
  const endpoint = endpointOf(options, () => configuredEndpoint(environment, profile), 'Amazon');
  const service = endpoint ?? amazonEndpoint(region, environment, profile);
  const style = booleanOf(options, 'path-style');
  const usesPath = pathStyle(style, profile, endpoint !== undefined, bucket, service);
  return {
    ...location,
    region,
    bucketUrl: bucketUrl(service, bucket, usesPath),
    encryption: encryptionOf(options),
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

/**
 * Returns the URL of Amazon's S3 service in a region. It comes from the SDK, which knows the domain
 * of each region. This sends no request.
 */
function amazonEndpoint(region: string, environment: Environment, profile: ProfileDefaults): URL {
  if (!AMAZON_REGION.test(region)) throw new StoreLocationError(`"${region}" is not a region`);
  const isOn = (setting: string | undefined): boolean => setting?.toLowerCase() === 'true';
  const { endpointProvider } = new (loadSdk().S3)({ ...SDK_SETTINGS, region }).config;
  try {
    return endpointProvider({
      Region: region,
      UseFIPS: isOn(environment.AWS_USE_FIPS_ENDPOINT || profile.usesFips),
      UseDualStack: isOn(environment.AWS_USE_DUALSTACK_ENDPOINT || profile.usesDualStack),
    }).url;
  } catch (error) {
    const message = `Amazon has no endpoint for the region ${region}: ${errorMessage(error)}`;
    throw new StoreLocationError(message, { cause: error });
  }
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
