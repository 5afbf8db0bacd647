import { createHash } from 'node:crypto';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { isolateFromAws, setVariables } from '../../../support/aws-isolation.js';
import {
  type MockBucket,
  type MockService,
  mockBucket,
  mockService,
  refuse,
  signerOf,
} from './mock-bucket.js';
import { put } from './stores.js';

isolateFromAws();

const MINUTE = 60_000;
const ROLE = 'arn:aws:iam::123456789012:role/backup';

let bucket: MockBucket;
/** Stands in for STS, single sign-on and the service of a container. */
let issuer: MockService;
let metadata: MockService;
let isIssuerDown: boolean;

/** Returns credentials that last for an hour, with the field names of most services. */
function session(key: string) {
  const Expiration = new Date(Date.now() + 60 * MINUTE).toISOString();
  return { AccessKeyId: key, SecretAccessKey: 's', SessionToken: 't', Token: 't', Expiration };
}

beforeEach(async () => {
  isIssuerDown = false;
  bucket = await mockBucket();
  issuer = await mockService(({ url, body }, response) => {
    if (isIssuerDown) return refuse(response, 403, 'AccessDenied');
    const count = issuer.requests.length;
    if (url.pathname === '/container') return response.end(JSON.stringify(session('container')));
    if (url.pathname === '/federation/credentials') {
      const keys = { accessKeyId: 'sso', secretAccessKey: 's', sessionToken: 't' };
      const roleCredentials = { ...keys, expiration: Date.now() + 60 * MINUTE };
      return response.end(JSON.stringify({ roleCredentials }));
    }
    const action = new URLSearchParams(body.toString()).get('Action');
    const fields = Object.entries(session(`${action}-${count}`))
      .map(([name, value]) => `<${name}>${value}</${name}>`)
      .join('');
    const result = `<${action}Result><Credentials>${fields}</Credentials></${action}Result>`;
    return response.end(`<${action}Response>${result}</${action}Response>`);
  });
  metadata = await mockService(({ url }, response) => {
    response.end(url.pathname.endsWith('/role') ? JSON.stringify(session('instance')) : 'role');
  });
  setVariables({
    AWS_ENDPOINT_URL_STS: issuer.url,
    AWS_ENDPOINT_URL_SSO: issuer.url,
    AWS_ENDPOINT_URL_SSO_OIDC: issuer.url,
    AWS_ENDPOINT_URL_SIGNIN: issuer.url,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata.url,
    // In this mode, each client of the SDK would ask the metadata service.
    AWS_DEFAULTS_MODE: 'auto',
  });
});

/** Writes a file below `~/.aws` and returns its path. */
async function save(name: string, content: string | Buffer): Promise<string> {
  const path = join(homedir(), '.aws', name);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, content);
  return path;
}

function keys(section: string, id: string): string {
  return `[${section}]\naws_access_key_id = ${id}\naws_secret_access_key = s\n`;
}

/** Lists the bucket, and returns the access key that was used. */
async function signer(location = bucket.location): Promise<string | undefined> {
  await (await openStore(location)).list();
  return signerOf(bucket.requests.at(-1));
}

async function ssoLogin(id: string): Promise<void> {
  const token = { accessToken: 'login', expiresAt: session('').Expiration };
  await save(
    `sso/cache/${createHash('sha1').update(id).digest('hex')}.json`,
    JSON.stringify(token),
  );
}

async function webIdentity(): Promise<void> {
  setVariables({ AWS_WEB_IDENTITY_TOKEN_FILE: await save('token', 'first'), AWS_ROLE_ARN: ROLE });
}

const SSO_ROLE = 'sso_account_id = 1\nsso_role_name = backup\n';
const SSO_PORTAL = 'sso_start_url = https://portal.invalid\nsso_region = eu-west-1\n';

const SOURCES: readonly (readonly [string, string, () => Promise<unknown>])[] = [
  [
    'the environment, before a profile',
    'variable',
    async () => {
      await save('credentials', keys('other', 'file'));
      setVariables({ AWS_ACCESS_KEY_ID: 'variable', AWS_SECRET_ACCESS_KEY: 's' });
      setVariables({ AWS_PROFILE: 'other' });
    },
  ],
  [
    'the default profile, if variables are empty',
    'file',
    async () => {
      await save('credentials', keys('default', 'file') + keys('other', 'wrong'));
      setVariables({ AWS_PROFILE: '', AWS_CONFIG_FILE: '', AWS_ACCESS_KEY_ID: '' });
    },
  ],
  ...['profile my work', ' profile  my work ', 'my work'].map(
    (section) =>
      [
        `the section [${section}] of a named configuration file`,
        'named',
        async () => {
          const path = await save('elsewhere', keys('default', 'wrong') + keys(section, 'named'));
          setVariables({ AWS_PROFILE: 'my work', AWS_CONFIG_FILE: path });
        },
      ] as const,
  ),
  ...(['utf8', 'utf16le', 'latin1'] as const).map(
    (encoding) =>
      [
        `a file from Windows in ${encoding}`,
        'windows',
        () => {
          const text = `${keys('default', 'windows')}# Schlüssel\n`.replaceAll('\n', '\r\n');
          const mark = encoding === 'latin1' ? '' : '\ufeff';
          return save('credentials', Buffer.from(mark + text, encoding));
        },
      ] as const,
  ),
  ['a web identity', 'AssumeRoleWithWebIdentity-1', webIdentity],
  [
    'a web identity in a profile',
    'AssumeRoleWithWebIdentity-1',
    async () => {
      const file = await save('token', 'first');
      await save('config', `[default]\nrole_arn = ${ROLE}\nweb_identity_token_file = ${file}\n`);
    },
  ],
  [
    'a role that a profile assumes',
    'AssumeRole-1',
    async () => {
      await save('credentials', keys('my base', 'base'));
      await save('config', `[default]\nrole_arn = ${ROLE}\nsource_profile = my base\n`);
    },
  ],
  [
    'the role of a container',
    'container',
    async () => {
      await save('config', '[default]\nregion = eu-west-1\n');
      setVariables({
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `${issuer.url}/container`,
        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: await save('token', 'pod'),
      });
    },
  ],
  [
    'files with names of options in any letter case',
    'Mixed',
    async () => {
      await save(
        'credentials',
        '[Base]\r\nAWS_ACCESS_KEY_ID=Mixed\r\nAws_Secret_Access_Key: s\r\n',
      );
      setVariables({ AWS_PROFILE: 'Base' });
    },
  ],
  [
    'a program',
    'process',
    async () => {
      const file = await save('output', JSON.stringify({ Version: 1, ...session('process') }));
      await save('config', `[default]\ncredential_process = cat ${file}\n`);
    },
  ],
  [
    'a single sign-on session',
    'sso',
    async () => {
      await ssoLogin('work');
      const sections = `[default]\nsso_session = work\n${SSO_ROLE}[sso-session work]\n`;
      await save('config', sections + SSO_PORTAL);
    },
  ],
  [
    'single sign-on without a session',
    'sso',
    async () => {
      await ssoLogin('https://portal.invalid');
      await save('config', `[default]\n${SSO_ROLE}${SSO_PORTAL}`);
    },
  ],
];

describe('credentials', () => {
  it.each(SOURCES)('come from %s', async (_source, key, configure) => {
    await configure();
    expect(await signer()).toBe(key);
    expect(metadata.requests).toEqual([]);
  });

  it('do not come from another source if the configured one fails', async () => {
    await webIdentity();
    setVariables({ AWS_PROFILE: 'typo' });
    await expect(signer()).rejects.toThrow(
      'no access keys for s3://mock: there is no profile typo',
    );
    await save('config', '[profile typo]\ncredential_process = echo log in first >&2; exit 1\n');
    await expect(signer()).rejects.toThrow(/from the profile typo: .* log in first$/);
    await save('config', `[profile typo]\nsso_start_url = x\nsso_region = r\n${SSO_ROLE}`);
    await expect(signer()).rejects.toThrow('aws sso login');
    await rm(join(homedir(), '.aws/config'));
    await mkdir(join(homedir(), '.aws/config'));
    await expect(signer()).rejects.toThrow(/cannot read .*config/);
    expect([...issuer.requests, ...bucket.requests]).toEqual([]);
  });

  it('are read again when the service refuses them', async () => {
    await save('credentials', keys('default', 'key-1'));
    const store = await openStore(bucket.location);
    await store.list();
    let valid = 1;
    bucket.fault = (_operation, response, request) =>
      signerOf(request) !== `key-${valid}` && refuse(response, 400, 'ExpiredToken');
    // A claim begins with HEAD, whose answer has no error code.
    for (const use of [() => put(store, 'file'), () => store.claim('name')]) {
      valid++;
      await expect(use()).rejects.toMatchObject({ status: 400 });
      await save('credentials', keys('default', `key-${valid}`));
      await use();
    }
    expect([...bucket.objects.keys()]).toEqual(['file', '.name.claim']);
  });

  it('are renewed before they expire, and used until then if that fails', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    await webIdentity();
    const clock = vi.spyOn(nodeClock, 'wallMillis').mockImplementation(() => Date.now());
    onTestFinished(() => clock.mockRestore());
    const store = await openStore(bucket.location);
    expect(issuer.requests).toEqual([]);
    const keyAfter = async (minutes: number) => {
      vi.setSystemTime(Date.now() + minutes * MINUTE);
      await store.list();
      return signerOf(bucket.requests.at(-1))?.at(-1);
    };
    expect([await keyAfter(0), await keyAfter(50)]).toEqual(['1', '1']);
    await save('token', 'second');
    expect(await keyAfter(6)).toBe('2');
    expect(issuer.requests.at(-1)?.body.toString()).toContain('WebIdentityToken=second');
    isIssuerDown = true;
    expect(await keyAfter(56)).toBe('2');
    await expect(keyAfter(5)).rejects.toThrow('no access keys for s3://mock from the web identity');
  });
});

describe('the metadata service', () => {
  const assuming = `[default]\nrole_arn = ${ROLE}\nsource_profile = base\n`;
  const base = `[profile base]\nrole_arn = ${ROLE}\ncredential_source = Ec2InstanceMetadata\n`;

  it.each([
    ['no profile', '', 'instance'],
    ['a profile that leads to it', assuming + base, 'AssumeRole-2'],
  ])('is asked only with instance-role=true: %s', async (_name, config, key) => {
    await save('config', config);
    await expect(signer()).rejects.toThrow('add instance-role=true');
    const location = `${bucket.location}&instance-role=true`;
    setVariables({ AWS_EC2_METADATA_DISABLED: 'true' });
    await expect(signer(location)).rejects.toThrow('AWS_EC2_METADATA_DISABLED');
    expect(metadata.requests).toEqual([]);
    setVariables({ AWS_EC2_METADATA_DISABLED: '' });
    expect(await signer(location)).toBe(key);
  });
});

describe('a profile', () => {
  it.each([
    'endpoint_url = URL',
    's3 =\n  endpoint_url = URL',
    'endpoint_url = http://127.0.0.1:1\nservices = own\n[services own]\ns3 =\n  endpoint_url = URL',
  ])('names the service and the region: %j', async (settings) => {
    const lines = settings.replace('URL', bucket.url);
    await save('config', `${keys('default', 'file')}region = eu-west-1\n${lines}\n`);
    expect(await signer('s3://mock')).toBe('file');
    expect(bucket.requests[0]?.headers.authorization).toContain('/eu-west-1/s3/');
  });

  it('is refused if its services section is missing', async () => {
    await save('config', `${keys('default', 'file')}services = typo\n`);
    await expect(openStore('s3://mock')).rejects.toThrow('has no [services typo]');
  });
});
