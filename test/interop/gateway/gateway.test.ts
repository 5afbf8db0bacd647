import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { binaryPath } from '../../support/binary.js';
import { TestAuthority } from '../../support/certificates.js';
import { fixturePath } from '../../support/fixtures.js';
import { isRealSince } from '../../support/real-programs.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';
import { type GatewayAnswer, play } from './play.js';
import { GATEWAY_REQUESTS } from './requests/index.js';
import { type StartedGateway, startGateway } from './servers.js';

/** The answers of etcd 3.7.1. `scripts/record-gateway.js` records them again. */
const RECORD = fixturePath('v3.7.1.gateway.json');

type Answers = Readonly<Record<string, GatewayAnswer>>;

let directory: TempDir;
let ours: Answers;
/** The answers of a real etcd 3.7; undefined if it is not installed. */
let real: Answers | undefined;
const started: StartedGateway[] = [];

beforeAll(async () => {
  directory = await makeTempDir();
  const authority = new TestAuthority(directory.path);
  const answersOf = async (program?: readonly [string, ...string[]]): Promise<Answers> => {
    const server = await startGateway(authority, program);
    started.push(server);
    return play(GATEWAY_REQUESTS, server);
  };
  if (isRealSince(7)) real = await answersOf();
  ours = await answersOf([process.execPath, binaryPath('etcd')]);
});

afterAll(async () => {
  await Promise.all(started.map(({ etcd }) => etcd.stop()));
  await directory.remove();
});

describe('the JSON gateway', () => {
  it.runIf(isRealSince(7))('of a real etcd answers as recorded', async () => {
    await expect(`${JSON.stringify(real, undefined, 1)}\n`).toMatchFileSnapshot(RECORD);
  });

  it.each(GATEWAY_REQUESTS.map(({ title }) => title))('answers like etcd: %s', (title) => {
    const expected = real ?? (JSON.parse(readFileSync(RECORD, 'utf8')) as Answers);
    expect(ours[title]).toEqual(expected[title]);
  });
});
