import { generateKeyPairSync } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { httpTransport } from '../../../../src/client/transport/http-transport.js';
import { parseAzureLocation } from '../../../../src/tools/stores/azure/azure-location.js';
import { openAzureStore } from '../../../../src/tools/stores/azure/open-azure-store.js';
import { SDK_VERSIONS } from '../../../../src/tools/stores/bucket/optional-sdk.js';
import { parseGoogleLocation } from '../../../../src/tools/stores/google/google-location.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { isolateFromAws, setVariables } from '../../../support/aws-isolation.js';
import { TestAuthority } from '../../../support/certificates.js';
import { PATIENCE_MILLIS } from '../../../support/patience.js';
import { type MockService, mockService } from '../s3/mock-bucket.js';
import { bucketOptions } from '../s3/stores.js';

isolateFromAws();

/** Stands in for the services of both clouds that list objects. */
let service: MockService;
/** Stands in for those that exchange credentials for a token. */
let issuer: MockService;
let metadata: MockService;
let refusedTokens: string[];
let isIssuerDown: boolean;

const tokenAnswer = (token: string): string =>
  JSON.stringify({ access_token: token, token_type: 'Bearer', expires_in: 3600, expires_on: 4e9 });

beforeEach(async () => {
  refusedTokens = [];
  isIssuerDown = false;
  service = await mockService(({ url, headers }, response) => {
    if (refusedTokens.includes(headers.authorization ?? '')) return response.writeHead(401).end();
    if (!url.searchParams.has('comp')) return response.end('{"kind":"storage#objects"}');
    response.setHeader('content-type', 'application/xml');
    return response.end('<EnumerationResults><Blobs></Blobs></EnumerationResults>');
  });
  let tokens = 0;
  issuer = await mockService(({ method }, response) => {
    response.setHeader('content-type', 'application/json');
    if (method === 'GET') {
      const base = `${authority()}/tenant`;
      const links = {
        token_endpoint: `${base}/token`,
        jwks_uri: `${base}/keys`,
        issuer: `${base}/v2.0`,
      };
      return response.end(JSON.stringify({ ...links, authorization_endpoint: `${base}/login` }));
    }
    if (!isIssuerDown) return response.end(tokenAnswer(`issued-${++tokens}`));
    const error = { error: 'invalid_grant', error_description: 'the secret has expired' };
    return response.writeHead(400).end(JSON.stringify(error));
  });
  metadata = await mockService((_request, response) => response.end(tokenAnswer('machine')));
  setVariables({
    GCE_METADATA_HOST: new URL(metadata.url).host,
    AZURE_POD_IDENTITY_AUTHORITY_HOST: metadata.url,
    AZURE_AUTHORITY_HOST: authority(),
  });
});

/** Azure's SDK insists on https. The transport of its tests turns that into http. */
function authority(): string {
  return issuer.url.replace('http:', 'https:');
}

/** Writes a file below the home directory and returns its path. */
async function save(name: string, content: string | object): Promise<string> {
  const path = join(homedir(), name);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
}

const lastToken = () => service.requests.at(-1)?.headers.authorization;

describe('Google', () => {
  const GCLOUD_FILE = '.config/gcloud/application_default_credentials.json';
  const open = (options = '') => openStore(`gs://backups?endpoint=${service.url}${options}`);
  const token = async (options = '') => (await open(options)).list().then(lastToken);
  const user = () => ({
    type: 'authorized_user',
    client_id: 'c',
    client_secret: 's',
    refresh_token: 'r',
    token_uri: issuer.url,
  });
  const federation = (credential_source: object) => ({
    type: 'external_account',
    audience: 'pool',
    subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
    token_url: issuer.url,
    credential_source,
  });
  const name = async (content: string | object) =>
    setVariables({ GOOGLE_APPLICATION_CREDENTIALS: await save('key.json', content) });

  it("takes a service account's key, gcloud's login and a federated identity", async () => {
    await save(GCLOUD_FILE, user());
    expect(await token()).toBe('Bearer issued-1');
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const private_key = privateKey.export({ type: 'pkcs8', format: 'pem' });
    await name({
      type: 'service_account',
      client_email: 'a@b',
      private_key,
      token_uri: issuer.url,
    });
    expect(await token()).toBe('Bearer issued-2');
    await name(federation({ file: await save('token', 'subject') }));
    expect(await token()).toBe('Bearer issued-3');
    const grants = issuer.requests.map(
      ({ body }) => /grant_type=[^&]*?([a-z_-]+)(&|$)/.exec(`${body}`)?.[1],
    );
    expect(grants).toEqual(['refresh_token', 'jwt-bearer', 'token-exchange']);
    expect(metadata.requests).toEqual([]);
  });

  it('keeps a token, and replaces one that is refused', async () => {
    await name(user());
    const store = await open();
    await store.list();
    await store.list();
    expect(lastToken()).toBe('Bearer issued-1');
    refusedTokens.push('Bearer issued-1');
    await store.list();
    expect(lastToken()).toBe('Bearer issued-2');
  });

  it('asks the metadata service only if the URL says so, and only as the last source', async () => {
    await expect(token()).rejects.toThrow('add instance-role=true');
    await name(federation({ url: metadata.url }));
    await expect(token()).rejects.toThrow('needs the metadata service');
    await name(user());
    isIssuerDown = true;
    await expect(token('&instance-role=true')).rejects.toThrow(/from .*key.json: .*invalid_grant/);
    await name('{"private_key": secret');
    await expect(token('&instance-role=true')).rejects.toThrow(
      /is not a JSON file of credentials$/,
    );
    setVariables({ GOOGLE_APPLICATION_CREDENTIALS: join(homedir(), 'typo') });
    await expect(token('&instance-role=true')).rejects.toThrow(/there is no .*typo/);
    expect(metadata.requests).toEqual([]);
    setVariables({ GOOGLE_APPLICATION_CREDENTIALS: '' });
    expect(await token('&instance-role=true')).toBe('Bearer machine');
    expect(metadata.requests[0]?.headers['metadata-flavor']).toBe('Google');
  });

  it('sends no credentials to an emulator', async () => {
    setVariables({
      GOOGLE_OAUTH_ACCESS_TOKEN: 't',
      STORAGE_EMULATOR_HOST: new URL(service.url).host,
    });
    await (await openStore('gs://backups')).list();
    expect([service.requests.length, lastToken()]).toEqual([1, undefined]);
  });
});

describe('Azure', () => {
  const APPLICATION = { AZURE_TENANT_ID: 'tenant', AZURE_CLIENT_ID: 'app' };
  const network = httpTransport({
    environment: {},
    clock: nodeClock,
    timeoutMillis: PATIENCE_MILLIS,
  });
  const open = (options = '') =>
    openAzureStore(
      `az://backups?endpoint=${service.url}/account${options}`,
      bucketOptions({
        environment: process.env,
        homeDirectory: homedir(),
        readText: (path) => readFile(path, 'utf8').catch(() => undefined),
        transport: async (request) => {
          expect(request.url.hostname).toBe('127.0.0.1');
          return network({ ...request, url: new URL(request.url.href.replace('https:', 'http:')) });
        },
      }),
    );
  const token = async (options = '') => (await open(options)).list().then(lastToken);
  const lastForm = () => new URLSearchParams(issuer.requests.at(-1)?.body.toString());

  it("takes a workload identity, and an application's certificate or secret", async () => {
    setVariables({ ...APPLICATION, AZURE_FEDERATED_TOKEN_FILE: await save('token', 'pod') });
    expect(await token()).toBe('Bearer issued-1');
    expect(lastForm().get('client_assertion')).toBe('pod');
    const { certificate } = new TestAuthority(homedir()).issue('app', { names: ['app'] });
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const pem = `${certificate}${privateKey.export({ type: 'pkcs8', format: 'pem' })}`;
    setVariables({ AZURE_CLIENT_CERTIFICATE_PATH: await save('app.pem', pem) });
    expect(await token()).toBe('Bearer issued-2');
    expect(lastForm().get('client_assertion')).toMatch(/^ey/);
    setVariables({ AZURE_CLIENT_SECRET: 'secret' });
    refusedTokens.push('Bearer issued-3');
    expect(await token()).toBe('Bearer issued-4');
    expect(lastForm().get('client_secret')).toBe('secret');
    expect(metadata.requests).toEqual([]);
  });

  it('says why the issuer of tokens cannot be reached', async () => {
    const environment = {
      ...APPLICATION,
      AZURE_CLIENT_SECRET: 's',
      AZURE_AUTHORITY_HOST: authority(),
    };
    const transport = () => Promise.reject(new Error('self-signed certificate'));
    const store = await openAzureStore(
      `az://backups?endpoint=${service.url}`,
      bucketOptions({ environment, transport }),
    );
    await expect(store.list()).rejects.toThrow(/no connection to 127.*: self-signed certificate/);
  });

  it('takes the token of az login', async () => {
    const answer = JSON.stringify({ accessToken: 'login', expires_on: 4e9 });
    await mkdir(join(homedir(), 'bin'));
    await writeFile(join(homedir(), 'bin/az'), `#!/bin/sh\necho '${answer}'\n`, { mode: 0o755 });
    setVariables({ PATH: join(homedir(), 'bin') });
    await save('.azure/azureProfile.json', { subscriptions: [{ user: { type: 'user' } }] });
    expect(await token()).toBe('Bearer login');
    const user = { assignedIdentityInfo: 'MSI' };
    await save('.azure/azureProfile.json', { subscriptions: [{ user }] });
    await expect(token()).rejects.toThrow('add instance-role=true');
  });

  it('asks the metadata service only if the URL says so, and not in place of a failed source', async () => {
    await expect(token()).rejects.toThrow('add instance-role=true');
    setVariables({ AZURE_CLIENT_SECRET: 'secret' });
    await expect(token('&instance-role=true')).rejects.toThrow('needs AZURE_TENANT_ID');
    setVariables(APPLICATION);
    isIssuerDown = true;
    await expect(token('&instance-role=true')).rejects.toThrow(
      /the application app: .*has expired/,
    );
    expect(metadata.requests).toEqual([]);
    setVariables({ AZURE_CLIENT_SECRET: '' });
    expect(await token('&instance-role=true')).toBe('Bearer machine');
    expect(metadata.requests[0]?.url.searchParams.get('client_id')).toBe('app');
  });
});

describe('a URL', () => {
  const CONNECTION = `DefaultEndpointsProtocol=https;AccountName=one;AccountKey=${btoa('key')};EndpointSuffix=example.invalid`;

  it('leads to the endpoint of the cloud, unless it or a variable names another', () => {
    const azure = (text: string, variables = {}) =>
      parseAzureLocation(text, variables).endpoint.host;
    expect(azure('az://box?account=one', { AZURE_STORAGE_ACCOUNT: 'two' })).toBe(
      'one.blob.core.windows.net',
    );
    expect(azure('az://box', { AZURE_STORAGE_ACCOUNT: 'two' })).toBe('two.blob.core.windows.net');
    expect(azure('az://box', { AZURE_STORAGE_CONNECTION_STRING: CONNECTION })).toBe(
      'one.blob.example.invalid',
    );
    expect(parseGoogleLocation('GS://box/a', {}).endpoint.href).toBe(
      'https://storage.googleapis.com/',
    );
  });

  it.each([
    ['az://box', {}, 'add account=NAME'],
    ['az://box?account=', { AZURE_STORAGE_ACCOUNT: 'one' }, 'cannot be the name of a storage'],
    ['az://box?account=a.b/', {}, 'cannot be the name of a storage'],
    ['az://one.blob.invalid/box', {}, 'cannot be the name of a container'],
    ['az://box?account=two', { AZURE_STORAGE_CONNECTION_STRING: CONNECTION }, 'not for two'],
    ['az://box', { AZURE_STORAGE_CONNECTION_STRING: 'AccountKey=secret' }, 'is invalid'],
    ['az://box?account=one&sig=secret', {}, '"sig" is not an option'],
    ['az://box?endpoint=https://a.invalid?sig=secret', {}, 'belongs in AZURE_STORAGE_SAS_TOKEN'],
    ['az://box?endpoint=http://a.invalid&instance-role=true', {}, 'only with https'],
    ['gs://box?endpoint=http://a.invalid', {}, 'only with https'],
    ['gs://box?endpoint=', {}, 'the endpoint is empty'],
    ['gs://box?region=eu', {}, '"region" is not an option of gs:// URLs'],
    ['https://a.invalid/box?sig=secret', {}, 'az://CONTAINER/PREFIX or gs://BUCKET/PREFIX'],
  ])('is refused: %s with %o', async (location, variables, part) => {
    setVariables(variables);
    const error = await openStore(location).catch((refusal) => refusal);
    expect(error).toMatchObject({
      name: 'StoreLocationError',
      message: expect.stringContaining(part),
    });
    expect(error.message).not.toContain('secret');
  });
});

it('the message about a missing SDK names the releases that are tested', async () => {
  const { devDependencies, peerDependencies } = JSON.parse(await readFile('package.json', 'utf8'));
  expect(devDependencies).toMatchObject(SDK_VERSIONS);
  expect(Object.keys(SDK_VERSIONS)).toEqual(Object.keys(peerDependencies));
});
