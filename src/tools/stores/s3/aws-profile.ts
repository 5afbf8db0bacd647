import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import type { Environment } from '../../../client/proxy.js';
import type { BucketOptions } from '../bucket/bucket.js';
import { StoreError } from '../store.js';
import { loadSdk } from './aws-sdk.js';
import type { ProfileDefaults } from './s3-location.js';

/*
 * Reads `~/.aws/credentials` and `~/.aws/config`, so that a profile that works with Amazon's
 * command line works for backups too. The SDK parses the files; this file makes up for the ways in
 * which the SDK reads them differently.
 */

/** The settings of a profile. A nested setting has a name such as `s3.addressing_style`. */
export type Profile = Environment;

/** The contents of the user's AWS files. */
export interface AwsProfiles {
  /** The profile that is in use. It may not exist. */
  readonly name: string;
  /** All sections of both files, by name. The credentials file takes precedence. */
  readonly sections: Readonly<Record<string, Profile | undefined>>;
  /** The region of the profile. Here the configuration file takes precedence. */
  readonly region: string | undefined;
  /** The locations of the files, with the names that the SDK gives them. */
  readonly paths: { readonly filepath: string; readonly configFilepath: string };
}

const SECTION = /^[ \t]*\[[ \t]*(.*?)[ \t]*\].*$/gm;
const OPTION = /^([ \t]*\w+)[ \t]*[=:]/gm;
const SOURCE_PROFILE = /^([ \t]*source_profile[ \t]*=[ \t]*)(.*?)(?:[ \t]+[;#].*|[ \t]*)$/gm;

/**
 * Reads the AWS files again, and gives their text to the SDK. By itself, the SDK reads a file only
 * once and only as UTF-8, and takes an unreadable file for an empty one.
 * @throws StoreError if a file cannot be read
 */
export async function readProfiles(options: BucketOptions): Promise<AwsProfiles> {
  const { environment, homeDirectory, readText } = options;
  const sdk = loadSdk();
  const load = async (given: string | undefined, name: string): Promise<string> => {
    // An empty variable counts as missing.
    const spelling = given || join(homeDirectory, '.aws', name);
    const path = spelling.startsWith('~/') ? join(homeDirectory, spelling.slice(2)) : spelling;
    const text = await readText(path).catch((error: unknown) => {
      throw new StoreError(`cannot read ${path}: ${errorMessage(error)}`, error);
    });
    const normalized = withPlainNames(text ?? '', name === 'config');
    for (const each of [path, spelling])
      sdk.externalDataInterceptor.interceptFile(each, normalized);
    return path;
  };
  const paths = {
    filepath: await load(environment.AWS_SHARED_CREDENTIALS_FILE, 'credentials'),
    configFilepath: await load(environment.AWS_CONFIG_FILE, 'config'),
  };
  const name = plainName(environment.AWS_PROFILE || 'default');
  const { configFile } = await sdk.loadSharedConfigFiles(paths);
  const sections = await sdk.parseKnownFiles(paths);
  return { name, sections, paths, region: configFile[name]?.region ?? sections[name]?.region };
}

/**
 * Rewrites the spellings that Amazon's command line accepts but the SDK would skip:
 * - names of profiles with spaces or unusual characters
 * - `[NAME]` instead of `[profile NAME]` in the configuration file
 * - names of options with capital letters, or followed by `:` instead of `=`
 */
function withPlainNames(text: string, isConfig: boolean): string {
  return text
    .replace(SECTION, (_line, title: string) => {
      if (!isConfig) return `[${plainName(title)}]`;
      const [, kind = 'profile', name = title] =
        /^(profile|services|sso-session)\s+["']?(.*?)["']?$/.exec(title) ?? [];
      return `[${kind} ${kind === 'profile' ? plainName(name) : name}]`;
    })
    .replace(OPTION, (_start, name: string) => `${name.toLowerCase()} =`)
    .replace(SOURCE_PROFILE, (_line, start: string, name: string) => start + plainName(name));
}

/** Escapes the characters that the SDK does not accept in the name of a profile. */
function plainName(name: string): string {
  return name
    .replace(/\s+/g, ' ')
    .replace(/[^\w@+.%:/-]/g, (character) => `%${character.charCodeAt(0).toString(16)}`);
}

/** Returns what the profile says about the service that has the bucket. */
export function profileDefaults({ name, sections, region }: AwsProfiles): ProfileDefaults {
  const profile = sections[name] ?? {};
  const services = profile.services === undefined ? {} : sections[`services.${profile.services}`];
  return {
    region,
    endpoint: services?.['s3.endpoint_url'] ?? profile['s3.endpoint_url'] ?? profile.endpoint_url,
    missingServices: services === undefined ? profile.services : undefined,
    ignoresEndpoints: profile.ignore_configured_endpoint_urls,
    addressingStyle: profile['s3.addressing_style'],
    usesFips: profile.use_fips_endpoint,
    usesDualStack: profile['s3.use_dualstack_endpoint'] ?? profile.use_dualstack_endpoint,
  };
}
