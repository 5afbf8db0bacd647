import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { isPrivateLine } from '../../../../src/cli/program/batch/prompt-history.js';
import { commandLine } from '../../../../src/server/config/command-line.js';
import { backupStatus } from '../../../../src/tools/backup/listing/backup-status.js';
import { withoutSecrets } from '../../../../src/tools/doctor/collect/settings/secrets.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { runLine } from '../../../support/run-command.js';

/** Stands between all other characters of a secret, so that any part of one is noticed. */
const MARK = 'zq';

/** Every location here is refused. If one were not, its requests would end at this server. */
const server = createServer((socket) => socket.destroy());
let host: string;

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const name of [
    'AWS_ENDPOINT_URL',
    'AZURE_STORAGE_SERVICE_ENDPOINT',
    'STORAGE_EMULATOR_HOST',
  ])
    vi.stubEnv(name, `http://${host}`);
});

afterAll(() => {
  vi.unstubAllEnvs();
  server.close();
});

const secrets = fc
  .array(fc.constantFrom(...'/+=@:?#%', '%2F', '//'), { maxLength: 3 })
  .map((signs) => MARK + signs.map((sign) => sign + MARK).join(''));

type Form = (scheme: string, secret: string) => string;

const URLS: readonly Form[] = [
  (scheme, secret) => `${scheme}://key:${secret}@box/prod`,
  (scheme, secret) => `${scheme}://key:/${secret}@box/prod/a.db?timeout=1s`,
  (scheme, secret) => `${scheme}://box/prod?sv=1&sig=${secret}`,
  (scheme, secret) => `${scheme}://box/prod?by=a@b&X-Amz-Signature=${secret}`,
  (scheme, secret) => `${scheme}://box?secret_access_key=${secret}`,
  (scheme, secret) => `${scheme}://box?timeout=1s?sig=${secret}`,
  (scheme, secret) => `${scheme}://box?endpoint=http://key:${secret}@${host}`,
  (scheme, secret) => `${scheme}://box?endpoint=key:${secret}@${host}`,
  (scheme, secret) => `${scheme}://box?endpoint=ftp://${host}?sig=${secret}`,
];
const RESTIC_SPELLINGS: readonly Form[] = [
  (scheme, secret) => `${scheme}:https://key:${secret}@${host}/box`,
  (scheme, secret) => `${scheme}:key:${secret}@box/prod`,
  (scheme, secret) => `${scheme}:box/prod?sig=${secret}`,
];

async function expectNoSecret(
  forms: readonly Form[],
  show: (location: string) => unknown,
): Promise<void> {
  const locations = fc
    .tuple(
      fc.constantFrom(...forms),
      fc.constantFrom('s3', 'S3', 'az', 'gs', 'b2', 'sftp'),
      secrets,
    )
    .map(([form, scheme, secret]) => form(scheme, secret));
  const property = fc.property(locations, async (location) => {
    expect(inspect(await show(location), { depth: 5 })).not.toContain(MARK);
  });
  const examples = forms.map((form): [string] => [form('sftp', `${MARK}@${MARK}/${MARK}`)]);
  await fc.assert(property, { numRuns: 200, examples });
}

describe('a secret in the location of a store', () => {
  it('is in no error of opening it', () =>
    expectNoSecret([...URLS, ...RESTIC_SPELLINGS], (location) =>
      openStore(location).then(
        () => expect.unreachable('the location was accepted'),
        (error: unknown) => error,
      ),
    ));

  it.each([
    'backup list',
    'backup verify',
    'backup prune --keep-within=1d',
    'snapshot status',
    'get a --from',
    'backup list --from=other',
  ])('is not printed by %s', (command) =>
    expectNoSecret(URLS, async (location) => {
      const environment = { ETCDCTL_ENDPOINTS: host };
      const result = await runLine('etcdkit', [...command.split(' '), location], { environment });
      expect(`${result.stderr}`).toMatch(
        /two sources|access keys belong|is given as|not at |not an option|timeout is a|: the endpoint /,
      );
      return `${result.stdout}${result.stderr}`;
    }),
  );

  it("is not in the doctor's report", () =>
    expectNoSecret(URLS, async (location) => [
      await backupStatus([location], undefined),
      withoutSecrets(`backups go to ${location} now`),
    ]));

  it("is not in the server's log", () =>
    expectNoSecret(URLS, (location) => commandLine([`--backup-to=${location}`, location])));

  it("is not in the prompt's history", () =>
    expectNoSecret(URLS, (location) => isPrivateLine(`backup list ${location}`) || location));
});

it.each([
  's3://box/ann@example.com?endpoint=http://minio:9000&sse-kms-key-id=alias/a',
  'a=http://one:2380,b=http://[::1]:2380',
  '/backups/ann@example.com/10:30',
])('%s has no secret, and is logged as it is', (text) => {
  expect(commandLine([text])).toEqual([text]);
});
