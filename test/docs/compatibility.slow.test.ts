import { readdirSync } from 'node:fs';
import {
  type ClientReadableStream,
  credentials,
  Client as GrpcChannel,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { GLOBAL_FLAGS } from '../../src/cli/catalog/global-flags.js';
import { type ManifestCommand, readManifest } from '../../src/cli/catalog/manifest.js';
import { commandWords } from '../../src/cli/catalog/program-tree.js';
import type { ProgramName } from '../../src/cli/catalog/programs.js';
import { Client } from '../../src/client/client.js';
import { PutRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { METHODS_BY_PATH, type RpcKind } from '../../src/protocol/proto/services.js';
import { FEATURE_GATES } from '../../src/server/config/feature-gates.js';
import { SECTIONS, SERVER_FLAGS } from '../../src/server/config/flag-table.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { type Feature, features, compatibilityRows as rows, SERVER_SECTIONS } from './features.js';
import { ROOT, readDocument } from './markdown.js';

/**
 * Timeout of a call in milliseconds. Some methods, such as Campaign, do not respond to an empty
 * request.
 */
const CALL_MILLIS = 2_000;

const STATES = ['yes', 'partly', 'no', 'n/a'];

/** The names of the features, sorted. */
function names(list: readonly Feature[]): string[] {
  return list.map(({ name }) => name).sort();
}

const inState = (list: readonly Feature[], ...states: string[]): Feature[] =>
  list.filter(({ state }) => states.includes(state));

const rpcs = features('RPC');
const flags = features('flag', SERVER_SECTIONS);

it('the column "state" contains only the four known values', () => {
  const unknown = rows.filter(
    ({ cells }) => 'note' in cells && !STATES.includes(cells.state ?? ''),
  );
  expect(unknown).toEqual([]);
});

describe('the rows of server flags', () => {
  it('list every flag once', () => {
    expect(names(flags)).toEqual(
      Object.keys(SERVER_FLAGS)
        .map((name) => `--${name}`)
        .sort(),
    );
  });

  it('are in the same sections as in the help', () => {
    for (const [section, declared] of Object.entries(SECTIONS)) {
      const own = features('flag', new RegExp(`^${section}$`));
      for (const name of Object.keys(declared)) {
        expect(names(own), `section ${section}`).toContain(`--${name}`);
      }
    }
  });
});

it('every feature gate is listed', () => {
  expect(names(features('gate'))).toEqual(
    [...Object.keys(FEATURE_GATES), 'AllAlpha', 'AllBeta'].sort(),
  );
});

describe('the rows of commands', () => {
  const manifest = readManifest(new URL('../../oclif.manifest.json', import.meta.url));
  const commands = features('command');
  const existing = new Map<string, ManifestCommand>();
  for (const command of Object.values(manifest)) {
    const programs: readonly ProgramName[] = command.programs.filter(
      (program) => program !== 'etcdkit',
    );
    // A command that etcd does not have exists only in the `etcdkit` program.
    for (const program of programs.length > 0 ? programs : (['etcdkit'] as const)) {
      existing.set([program, ...commandWords(program, command.id)].join(' '), command);
    }
  }

  it('have the state "yes" or "partly" for exactly the commands that exist', () => {
    expect(names(inState(commands, 'yes', 'partly'))).toEqual([...existing.keys()].sort());
    expect(new Set(names(commands)).size).toBe(commands.length);
  });

  it('list the flags of each command', () => {
    for (const { name, flags: documented } of inState(commands, 'yes', 'partly')) {
      const taken = Object.keys(existing.get(name)?.flags ?? {}).map((flag) => `--${flag}`);
      expect([...documented].sort(), name).toEqual(taken.sort());
    }
  });

  it('list the global flags of etcdctl', () => {
    const documented = names(features('flag', /^Commands of etcdctl$/));
    expect(documented).toEqual(
      Object.keys(GLOBAL_FLAGS)
        .map((flag) => `--${flag}`)
        .sort(),
    );
  });
});

describe('compared with a running server', () => {
  let etcd: TestEtcd;
  beforeAll(async () => {
    etcd = await startEtcd({ flags: ['--enable-pprof'] });
  });
  afterAll(() => etcd.stop());

  it('every RPC is listed, with the state "no" if it is not implemented', async () => {
    const channel = new GrpcChannel(etcd.endpoint, credentials.createInsecure());
    try {
      const methods = [...METHODS_BY_PATH.values()];
      const codes = await Promise.all(methods.map((method) => outcome(channel, method)));
      const named = (wanted: (code: number) => boolean): string[] =>
        methods
          .filter((_, index) => wanted(codes[index] ?? status.OK))
          .map(({ path }) => shortName(path))
          .sort();
      const isMissing = (code: number): boolean => code === status.UNIMPLEMENTED;
      expect(names(rpcs)).toEqual(named(() => true));
      expect(names(inState(rpcs, 'no'))).toEqual(named(isMissing));
    } finally {
      channel.close();
    }
  });

  it('HTTP paths have the state "no" if and only if they return 404', async () => {
    const paths = features('path');
    expect(paths.length).toBeGreaterThan(5);
    for (const { name, state } of paths) {
      const isGateway = name.startsWith('/v3/');
      const response = await fetch(
        etcd.url + name,
        isGateway ? { method: 'POST', body: '{}' } : {},
      );
      expect(response.status === 404, name).toBe(state === 'no');
    }
  });

  it('every metric is listed, and those with the state "no" or "n/a" stay 0', async () => {
    await useTheServer(etcd);
    const families = scrape(await (await fetch(`${etcd.url}/metrics`)).text());
    const metrics = features('metric');
    const own = [...families.keys()].filter((name) =>
      /^(etcd|grpc_server|os|promhttp)_/.test(name),
    );
    expect(names(metrics)).toEqual(expect.arrayContaining(own));
    const moving = inState(metrics, 'no', 'n/a').filter(
      ({ name }) => (families.get(name) ?? 0) > 0,
    );
    expect(names(moving)).toEqual([]);
    const sources = [
      ...readdirSync(`${ROOT}/src/server/metrics`).map((file) => `src/server/metrics/${file}`),
      'src/server/peers/peer-metrics.ts',
    ]
      .map(readDocument)
      .join('');
    const unknown = inState(metrics, 'yes', 'partly').filter(({ name }) => !sources.includes(name));
    expect(names(unknown)).toEqual([]);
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
