import type { fromIni } from '@aws-sdk/credential-providers';
import { Secret } from '../../../base/secret.js';
import type { Environment } from '../../../client/proxy.js';
import type { HttpTransport } from '../../../client/transport/http-transport.js';
import type { CredentialSource } from '../bucket/renewed-credentials.js';
import { StoreError } from '../store.js';
import type { AwsProfiles, Profile } from './aws-profile.js';
import { loadSdk, SDK_SETTINGS } from './aws-sdk.js';
import type { S3Credentials } from './s3-errors.js';
import type { S3Location } from './s3-location.js';
import { requestHandler } from './s3-transport.js';

/*
 * Chooses where the access keys for S3 come from. The first of these that is configured is used:
 * variables with keys, an AWS profile, a web identity (as on EKS), the role of a container, and the
 * role of the machine. The last one asks the metadata service, and needs `instance-role=true` in
 * the bucket's URL.
 */

/** A profile with one of these settings is meant to supply the credentials. */
const CREDENTIAL_SETTINGS = [
  'aws_access_key_id',
  'role_arn',
  'credential_source',
  'credential_process',
  'sso_session',
  'sso_start_url',
  'login_session',
];
/**
 * Limits for the requests to the services that hand out the credentials of a container or a
 * machine. They are short, because these services are local.
 */
const LOCAL_SERVICE = { timeout: 2000, maxRetries: 2 };

export interface SourceOptions {
  readonly environment: Environment;
  readonly location: S3Location;
  /**
   * Carries the requests to STS (the service that issues temporary keys for a role) and to the
   * single sign-on services.
   */
  readonly transport: HttpTransport;
}

type Source = CredentialSource<S3Credentials>;

/**
 * Returns the first source that is configured, without asking any service. This replaces the SDK's
 * default chain, which ends at the metadata service, and which turns to another identity if a
 * source fails.
 * @throws StoreError if there is none
 */
export function credentialSource(profiles: AwsProfiles, options: SourceOptions): Source {
  const { environment, location } = options;
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = environment;
  if (accessKeyId && secretAccessKey) {
    const keys = { accessKeyId, secretAccessKey, sessionToken: environment.AWS_SESSION_TOKEN };
    return sourceOf('the environment', async () => keys);
  }
  const profile = profiles.sections[profiles.name];
  if (profile === undefined && (environment.AWS_PROFILE || 'default') !== 'default') {
    const { filepath, configFilepath } = profiles.paths;
    const reason = `there is no profile ${environment.AWS_PROFILE} in ${filepath} or ${configFilepath}`;
    throw noKeys(location, reason);
  }
  const settings = CREDENTIAL_SETTINGS.filter((name) => profile?.[name]);
  if (settings.join() === 'aws_access_key_id' && !profile?.aws_secret_access_key) {
    const name = environment.AWS_PROFILE || 'default';
    throw noKeys(
      location,
      `the profile ${name} has aws_access_key_id, but no aws_secret_access_key`,
    );
  }
  if (settings.length > 0) return profileSource(profiles, options);
  const source = webIdentitySource(options) ?? containerSource(environment);
  if (source !== undefined) return source;
  if (location.usesInstanceRole) return instanceSource(options);
  const variables = 'AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE';
  const advice = `set ${variables}; on EC2, add instance-role=true to the bucket's URL`;
  throw noKeys(location, incompleteKeys(environment) ?? advice);
}

interface PlainKeys extends Omit<S3Credentials, 'secretAccessKey' | 'sessionToken'> {
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

function sourceOf(title: string, fetchKeys: () => Promise<PlainKeys>): Source {
  return {
    title,
    async fetch() {
      const { accessKeyId, secretAccessKey, sessionToken, expiration } = await fetchKeys();
      return {
        accessKeyId,
        secretAccessKey: new Secret(secretAccessKey),
        sessionToken: sessionToken ? new Secret(sessionToken) : undefined,
        expiration,
      };
    },
  };
}

/** Says so if the environment has only one of an access key and its secret. */
export function incompleteKeys(environment: Environment): string | undefined {
  const names = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'];
  const [set, unset] = [names.find((at) => environment[at]), names.find((at) => !environment[at])];
  return set && unset && `${set} is set, but ${unset} is not`;
}

function profileSource(profiles: AwsProfiles, options: SourceOptions): Source {
  const { environment, location } = options;
  const title = `the profile ${environment.AWS_PROFILE || 'default'}`;
  if (leadsToInstanceRole(profiles)) {
    const advice = `${title} needs the role of this machine: add instance-role=true to the bucket's URL`;
    if (!location.usesInstanceRole) throw noKeys(location, advice);
    requireMetadataService(options);
  }
  const settings = serviceSettings(options);
  const init: Parameters<typeof fromIni>[0] = {
    ...settings,
    ...LOCAL_SERVICE,
    ...profiles.paths,
    profile: profiles.name,
    ignoreCache: true,
    // For a web identity in a profile, the SDK would make a client without our settings.
    roleAssumerWithWebIdentity: async ({ RoleArn, RoleSessionName, WebIdentityToken }) =>
      loadSdk().fromWebToken({
        ...settings,
        roleArn: RoleArn,
        roleSessionName: RoleSessionName,
        webIdentityToken: WebIdentityToken,
      })(),
  };
  // A client without a region would ask the metadata service for one.
  const callerClientConfig = { region: async () => location.region };
  return sourceOf(title, () => loadSdk().fromIni(init)({ callerClientConfig }));
}

/** Whether the profile, or one that it takes its credentials from, names the metadata service. */
function leadsToInstanceRole({ name, sections }: AwsProfiles): boolean {
  const seen = new Set<Profile>();
  for (let at = sections[name]; at !== undefined && !seen.has(at);) {
    if (at.credential_source === 'Ec2InstanceMetadata') return true;
    seen.add(at);
    at = at.source_profile === undefined ? undefined : sections[at.source_profile];
  }
  return false;
}

function webIdentitySource(options: SourceOptions): Source | undefined {
  const { AWS_WEB_IDENTITY_TOKEN_FILE: file, AWS_ROLE_ARN: roleArn } = options.environment;
  if (!file) return undefined;
  if (!roleArn) throw noKeys(options.location, 'AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN');
  const init = {
    ...serviceSettings(options),
    webIdentityTokenFile: file,
    roleArn,
    roleSessionName: options.environment.AWS_ROLE_SESSION_NAME || 'etcdkit',
  };
  return sourceOf(`the web identity in ${file}`, () => loadSdk().fromTokenFile(init)());
}

function containerSource(environment: Environment): Source | undefined {
  const init = {
    ...LOCAL_SERVICE,
    logger: SDK_SETTINGS.logger,
    awsContainerCredentialsRelativeUri: environment.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI ?? '',
    awsContainerCredentialsFullUri: environment.AWS_CONTAINER_CREDENTIALS_FULL_URI ?? '',
    awsContainerAuthorizationToken: environment.AWS_CONTAINER_AUTHORIZATION_TOKEN ?? '',
    awsContainerAuthorizationTokenFile: environment.AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE ?? '',
  };
  if (init.awsContainerCredentialsRelativeUri + init.awsContainerCredentialsFullUri === '') {
    return undefined;
  }
  return sourceOf('the role of this container', () => loadSdk().fromHttp(init)());
}

function instanceSource(options: SourceOptions): Source {
  requireMetadataService(options);
  const init = { ...LOCAL_SERVICE, logger: SDK_SETTINGS.logger };
  return sourceOf('the role of this machine', () => loadSdk().fromInstanceMetadata(init)());
}

function requireMetadataService({ environment, location }: SourceOptions): void {
  if ((environment.AWS_EC2_METADATA_DISABLED || 'false').toLowerCase() === 'false') return;
  throw noKeys(location, 'instance-role=true has no effect while AWS_EC2_METADATA_DISABLED is set');
}

/**
 * Returns the settings for the clients that the SDK creates by itself in order to fetch
 * credentials.
 */
function serviceSettings({ location, transport }: SourceOptions) {
  return {
    logger: SDK_SETTINGS.logger,
    clientConfig: { ...SDK_SETTINGS, requestHandler: requestHandler(transport) },
    // The bucket's region is only a default here. If it were set in `clientConfig`, it would
    // override the region that a profile gives for single sign-on.
    parentClientConfig: { region: location.region },
  };
}

function noKeys({ bucket }: S3Location, reason: string): StoreError {
  return new StoreError(`no access keys for s3://${bucket}: ${reason}`, undefined);
}
