import {
  type ClientReadableStream,
  credentials,
  Client as GrpcChannel,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readManifest } from '../../src/cli/catalog/manifest.js';
import { commandWords } from '../../src/cli/catalog/program-tree.js';
import { Client } from '../../src/client/client.js';
import { PutRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { METHODS_BY_PATH, type RpcKind } from '../../src/protocol/proto/services.js';
import { FEATURE_GATES } from '../../src/server/config/feature-gates.js';
import { SERVER_FLAGS } from '../../src/server/config/flag-table.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { sourceFiles } from '../repository/sources.js';
import { compatibilityRows, differences, STATES } from './features.js';
import { codeSpans, readDocument } from './markdown.js';

/**
 * Timeout of a call in milliseconds. Some methods, such as Campaign, do not respond to an empty
 * request.
 */
const CALL_MILLIS = 2_000;

const lacking = (names: readonly string[], known: readonly string[]): string[] =>
  names.filter((name) => !known.includes(name));

it('each row has a known state, and says what differs', () => {
  const rows = compatibilityRows.filter(({ cells }) => 'note' in cells);
  expect(rows.length).toBeGreaterThan(40);
  const isValid = ({ cells }: (typeof rows)[number]): boolean =>
    STATES.some((state) => state === cells.state) && cells.note !== '';
  expect(rows.filter((row) => !isValid(row))).toEqual([]);
});

it('the rows of server flags name flags that etcd has too', () => {
  const ofEtcd = Object.entries<{ since?: string }>(SERVER_FLAGS)
    .filter(([, { since }]) => since !== undefined)
    .map(([name]) => `--${name}`);
  expect(lacking(differences('flag'), ofEtcd)).toEqual([]);
});

it('every feature gate is named', () => {
  const gates = [...Object.keys(FEATURE_GATES), 'AllAlpha', 'AllBeta'];
  expect(lacking(gates, codeSpans(readDocument('docs/compatibility.md')))).toEqual([]);
  expect(lacking(differences('gate'), gates)).toEqual([]);
});

it('the commands of the rows exist unless they are "missing"', () => {
  const manifest = readManifest(new URL('../../oclif.manifest.json', import.meta.url));
  const existing = Object.values(manifest).flatMap(({ id, programs }) =>
    programs.map((program) => [program, ...commandWords(program, id)].join(' ')),
  );
  expect(lacking(differences('command'), existing)).toEqual(differences('command', 'missing'));
});

it('the reference has exactly the metrics that etcdkit adds', () => {
  const code = sourceFiles().map((file) => file.text);
  const declared = code.flatMap((text) => text.match(/(?<=')etcdkit_\w+[a-z](?=')/g) ?? []);
  const page = codeSpans(readDocument('docs/reference/metrics.md'));
  const listed = page.filter((name) => /^etcdkit_\w+$/.test(name));
  expect(declared.length).toBeGreaterThan(15);
  expect(lacking(declared, listed)).toEqual([]);
  // These names are put together from a prefix and the rest.
  const composed = code.filter((text) => /etcdkit_(backup|follow)_/.test(text)).join('');
  const isComposed = (name: string): boolean =>
    composed.includes(`'${name.replace(/^etcdkit_(backup|follow)_/, '')}'`);
  expect(lacking(listed, declared).filter((name) => !isComposed(name))).toEqual([]);
});

describe('compared with a running server', () => {
  let etcd: TestEtcd;
  beforeAll(async () => {
    etcd = await startEtcd({ flags: ['--enable-pprof'] });
  });
  afterAll(() => etcd.stop());

  it('exactly the RPCs that are not implemented are "missing"', async () => {
    const channel = new GrpcChannel(etcd.endpoint, credentials.createInsecure());
    try {
      const methods = [...METHODS_BY_PATH.values()];
      const codes = await Promise.all(methods.map((method) => outcome(channel, method)));
      const names = methods.map(({ path }) => shortName(path));
      const missing = names.filter((_, at) => codes[at] === status.UNIMPLEMENTED);
      expect(lacking(differences('RPC'), names)).toEqual([]);
      expect(differences('RPC', 'missing').sort()).toEqual(missing.sort());
    } finally {
      channel.close();
    }
  });

  it('the HTTP paths of etcd return 404 if and only if they are "missing"', async () => {
    const usual = ['/health', '/livez', '/readyz', '/metrics', '/version', '/debug/pprof/'];
    for (const path of [...usual, '/v3/kv/range', ...differences('path')]) {
      const request = path.startsWith('/v3/') ? { method: 'POST', body: '{}' } : {};
      const response = await fetch(etcd.url + path, request);
      expect(response.status === 404, path).toBe(differences('path', 'missing').includes(path));
    }
  });

  it('the rows name metrics of etcd, and those with "no effect" stay 0', async () => {
    await useTheServer(etcd);
    const families = scrape(await (await fetch(`${etcd.url}/metrics`)).text());
    const moving = differences('metric', 'no effect').filter((name) => families.get(name));
    expect(moving).toEqual([]);
    const code = sourceFiles()
      .map((file) => file.text)
      .join('');
    const isKnown = (name: string): boolean => families.has(name) || code.includes(name);
    expect(differences('metric').filter((name) => !isKnown(name))).toEqual([]);
  });
});

/** Shortens the path of a method: `/etcdserverpb.KV/Range` becomes `KV.Range`. */
function shortName(path: string): string {
  const [, service = '', method] = path.split('/');
  return `${service.split('.').at(-1)}.${method}`;
}

/** Makes a call with an empty request. Returns its status code, or OK after the first response. */
function outcome(
  channel: GrpcChannel,
  { path, kind }: { readonly path: string; readonly kind: RpcKind },
): Promise<number> {
  const encode = (bytes: Buffer): Buffer => bytes;
  const options = { deadline: Date.now() + CALL_MILLIS };
  const empty = Buffer.alloc(0);
  return new Promise((resolve) => {
    if (kind === 'unary') {
      channel.makeUnaryRequest(path, encode, encode, empty, new Metadata(), options, (error) =>
        resolve(error?.code ?? status.OK),
      );
      return;
    }
    let call: ClientReadableStream<Buffer>;
    if (kind === 'serverStream') {
      call = channel.makeServerStreamRequest(path, encode, encode, empty, options);
    } else {
      const stream = channel.makeBidiStreamRequest(path, encode, encode, options);
      stream.end();
      call = stream;
    }
    call.on('data', () => {
      resolve(status.OK);
      call.cancel();
    });
    call.on('error', (error: ServiceError) => resolve(error.code));
    call.on('end', () => resolve(status.OK));
  });
}

/** Makes requests of several kinds, which the server counts in its metrics. */
async function useTheServer(etcd: TestEtcd): Promise<void> {
  const client = new Client({ endpoints: [etcd.endpoint] });
  try {
    const key = Buffer.from('key');
    await client.kv.put({ key });
    await client.kv.range({ key });
    const puts = ['a', 'b'].map((name) => PutRequest.create({ key: Buffer.from(name) }));
    await client.kv.txn({
      success: puts.map((value) => ({ request: { $case: 'requestPut', value } })),
    });
    await client.maintenance.hashKv(0);
    await client.maintenance.defragment();
    await fetch(`${etcd.url}/health`);
  } finally {
    client.close();
  }
}

/** Parses metrics in the Prometheus text format. Returns the sum of the samples of each metric. */
function scrape(text: string): Map<string, number> {
  const families = new Map<string, number>();
  let family = '';
  for (const line of text.split('\n')) {
    const declared = /^# TYPE (\S+)/.exec(line)?.[1];
    if (declared !== undefined) family = declared;
    if (declared !== undefined) families.set(family, 0);
    if (line === '' || line.startsWith('#')) continue;
    const value = Number(line.slice(line.lastIndexOf(' ') + 1));
    families.set(family, (families.get(family) ?? 0) + value);
  }
  return families;
}
