import type { Environment } from './s3-location.js';

/** Keys that sign requests. */
export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken: string | undefined;
}

/** The user's AWS settings. */
export interface AwsSettings {
  /** Undefined if no credentials are configured. */
  readonly credentials: S3Credentials | undefined;
  /** The region of the profile. */
  readonly region: string | undefined;
}

/** Returns the text of a file, or undefined if the file does not exist. */
export type ReadText = (path: string) => Promise<string | undefined>;

/**
 * Reads the access keys from the environment, or else from the AWS profile files. Reads the region
 * from the profile files. Never asks a service for access keys, not even the metadata service of
 * the machine.
 * @param homeDirectory contains `.aws/credentials` and `.aws/config`
 */
export async function awsSettings(
  environment: Environment,
  homeDirectory: string,
  readText: ReadText,
): Promise<AwsSettings> {
  // An empty variable counts as missing.
  const name = environment.AWS_PROFILE || 'default';
  const configFile = environment.AWS_CONFIG_FILE || `${homeDirectory}/.aws/config`;
  const credentialsFile =
    environment.AWS_SHARED_CREDENTIALS_FILE || `${homeDirectory}/.aws/credentials`;
  const config = profileOf(await readText(configFile), [name, `profile ${name}`]);
  const shared = profileOf(await readText(credentialsFile), [name]);
  const fromEnvironment = credentialsOf({
    aws_access_key_id: environment.AWS_ACCESS_KEY_ID,
    aws_secret_access_key: environment.AWS_SECRET_ACCESS_KEY,
    aws_session_token: environment.AWS_SESSION_TOKEN,
  });
  const fromFiles = credentialsOf(shared) ?? credentialsOf(config);
  return {
    credentials: fromEnvironment ?? fromFiles,
    region: config.region ?? shared.region,
  };
}

function credentialsOf(values: Environment): S3Credentials | undefined {
  const { aws_access_key_id: accessKeyId, aws_secret_access_key: secretAccessKey } = values;
  if (!accessKeyId || !secretAccessKey) return undefined;
  return { accessKeyId, secretAccessKey, sessionToken: values.aws_session_token || undefined };
}

/** Returns the values in the sections with one of these names. */
function profileOf(text: string | undefined, sections: readonly string[]): Environment {
  const values: Record<string, string> = {};
  let isInside = false;
  for (const line of text?.split(/\r?\n/) ?? []) {
    const section = /^\s*\[\s*(.*?)\s*\]/.exec(line)?.[1];
    if (section !== undefined) isInside = sections.includes(section.replace(/\s+/g, ' '));
    // Skip indented lines: they are settings for individual services.
    const [, name, value] = /^(\w+)\s*=\s*(.*?)\s*$/.exec(line) ?? [];
    if (isInside && name !== undefined && value !== undefined) values[name] = value;
  }
  return values;
}
