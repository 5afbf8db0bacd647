import { matchesGlob } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Flag } from '../../src/base/flags/declaration.js';
import { FEATURE_GATES } from '../../src/server/config/feature-gates.js';
import { SERVER_FLAGS } from '../../src/server/config/flag-table.js';
import { parseServerConfig } from '../../src/server/config/parse-server-config.js';
import { RETIRED_FLAGS, successorOf } from '../../src/server/config/retired-flags.js';
import type { ServerConfig } from '../../src/server/config/server-config.js';
import { GATES, ORIGINS, URLS } from '../../src/server/config/value-types.js';
import { sourceFiles } from '../repository/sources.js';
import { compatibilityRows, differences } from './features.js';
import { codeSpans } from './markdown.js';

type FlagSpec = Flag & { readonly name: string };

const FLAG_SPECS = Object.entries<Flag>(SERVER_FLAGS).map(
  ([name, flag]): FlagSpec => ({ ...flag, name }),
);

/** Non-default values for the flags that do not accept the value in {@link KIND_VALUES}. */
const VALUES: Readonly<Record<string, string>> = {
  'heartbeat-interval': '110',
  'election-timeout': '1010',
  'initial-cluster': 'default=http://localhost:2380,other=http://localhost:2381',
  'discovery-fallback': 'exit',
  follow: '127.0.0.1:7',
  'follow-prefix': '/app/',
  'follow-user': 'other:password',
  join: '127.0.0.1:7',
  'join-user': 'other:password',
  logger: 'capnslog',
  'tls-min-version': 'TLS1.3',
  'tls-max-version': 'TLS1.2',
  'log-outputs': 'stdout',
  'v2-deprecation': 'write-only-skip-check',
  'log-level': 'debug',
  'log-format': 'console',
  'log-rotation-config-json': '{"maxsize": 7}',
  'audit-log-rotation-config-json': '{"maxsize": 7}',
  metrics: 'extensive',
  'auto-compaction-mode': 'revision',
  'auto-compaction-retention': '5',
};

const WITH_JOIN = [
  '--join=127.0.0.1:7',
  '--join-cert=cert',
  '--join-key=key',
  '--join-user=root:password',
  '--initial-cluster=default=http://localhost:2380',
];
const WITH_DISCOVERY = ['--discovery-token=token', '--discovery-endpoints=http://127.0.0.1:7'];

/** Maps a flag to the other flags that it needs in order to be valid or to have an effect. */
const TOGETHER_WITH: Readonly<Record<string, readonly string[]>> = {
  'listen-client-urls': ['--advertise-client-urls=http://127.0.0.1:7'],
  'enable-log-rotation': ['--log-outputs=/log'],
  'log-rotation-config-json': ['--log-outputs=/log', '--enable-log-rotation'],
  'audit-log-rotation-config-json': ['--audit-log=/audit'],
  'auto-compaction-mode': ['--auto-compaction-retention=5'],
  'discovery-srv-name': ['--discovery-srv=example.com'],
  ...withContext(/^discovery-(?!srv|fallback)/, WITH_DISCOVERY),
  ...withContext(/^(join-|replace$)/, WITH_JOIN),
  ...withContext(
    /^follow-/,
    WITH_JOIN.map((flag) => flag.replace('join', 'follow')),
  ),
  ...withContext(/^backup-(?!to)/, ['--backup-to=backups']),
  ...withContext(/^distributed-tracing-/, ['--enable-distributed-tracing']),
};

function withContext(names: RegExp, context: readonly string[]) {
  const matching = FLAG_SPECS.filter(({ name }) => names.test(name));
  return Object.fromEntries(matching.map(({ name }) => [name, context]));
}

const KIND_VALUES = new Map<unknown, string>([
  ['string', 'other'],
  ['strings', 'other'],
  ['duration', '90s'],
  [URLS, 'http://127.0.0.1:7'],
  [ORIGINS, 'http://127.0.0.1:7'],
  [GATES, 'AllAlpha=true'],
]);

/** Returns a valid, non-default value for the flag. */
function otherValue({ name, kind, defaultText, valueType }: FlagSpec): string {
  if (kind === 'bool') return defaultText === 'true' ? 'false' : 'true';
  const ofType =
    valueType?.values?.findLast((value) => value !== defaultText) ??
    KIND_VALUES.get(valueType) ??
    KIND_VALUES.get(kind);
  return VALUES[name] ?? ofType ?? '7';
}

const parse = (argv: readonly string[]) => parseServerConfig(argv, {}, () => 'name: from-file');

function configOf(argv: readonly string[]): ServerConfig {
  const parsed = parse(argv);
  if (parsed.kind === 'config') return parsed.config;
  throw new Error(`${argv.join(' ')}: ${JSON.stringify(parsed.logs.at(-1)) ?? parsed.stderr}`);
}

/** Returns the fields of the configuration that the flag changes. */
function changedFields(spec: FlagSpec): string[] {
  const context = TOGETHER_WITH[spec.name] ?? [];
  const before = fieldTexts(configOf(context));
  const after = fieldTexts(configOf([...context, `--${spec.name}=${otherValue(spec)}`]));
  return [...after].filter(([name, text]) => before.get(name) !== text).map(([name]) => name);
}

function fieldTexts(config: ServerConfig): Map<string, string> {
  const plain = (_key: string, value: unknown): unknown =>
    value instanceof Map ? [...value] : value;
  return new Map(
    Object.entries(config).map(([name, value]) => [name, JSON.stringify(value, plain) ?? '']),
  );
}

const serverCode = sourceFiles()
  .filter(({ path }) => path.startsWith('src/server/') && !path.startsWith('src/server/config/'))
  .map(({ code }) => code)
  .join('\n');

/** The groups of settings that the parts of the server declare and the configuration extends. */
const groups = sourceFiles()
  .filter(({ path }) => /^src\/(member|services|storage|server\/(?!config))/.test(path))
  .flatMap(({ code }) => code.match(/^export interface \w+(Settings|Limits)\b[^}]*/gm) ?? [])
  .join('\n');

/** Whether the server reads a field outside the configuration parser, or passes it to a part. */
function isRead(field: string): boolean {
  if (new RegExp(`readonly ${field}\\b`).test(groups)) return true;
  return new RegExp(`[cC]onfig\\.${field}\\b`).test(serverCode);
}

function hasEffect(spec: FlagSpec): boolean {
  const alone = parse([`--${spec.name}=${otherValue(spec)}`]);
  const onlyPrints = alone.kind === 'exit' && alone.code === 0;
  return onlyPrints || changedFields(spec).some(isRead);
}

const unused = differences('flag', 'no effect');
const specs = FLAG_SPECS.filter(({ hidden }) => hidden !== true);

// Make no exceptions here: a flag that fails needs an effect, or a row on the page.
describe('a flag has an effect unless docs/compatibility.md says that it has none', () => {
  it.each(specs.map((spec): [string, FlagSpec] => [spec.name, spec]))('--%s', (name, spec) => {
    expect(hasEffect(spec)).toBe(!unused.includes(`--${name}`));
  });

  it('the help agrees', () => {
    const admitted = specs.filter(({ description }) => description?.startsWith('Has no effect'));
    expect(unused).toEqual(expect.arrayContaining(admitted.map(({ name }) => `--${name}`)));
  });
});

it('a hidden or retired flag without a successor is named in docs/compatibility.md', () => {
  const patterns = compatibilityRows
    .filter(({ section }) => section === 'Flags of older releases')
    .flatMap(({ cells }) => codeSpans(cells.flag ?? ''))
    .map((span) => span.replace(/=.*/, ''));
  const isNamed = (name: string): boolean =>
    patterns.some((pattern) => matchesGlob(`--${name}`, pattern));
  const hidden = Object.entries<Flag>({ ...SERVER_FLAGS, ...RETIRED_FLAGS })
    .filter(([name, { hidden }]) => hidden === true && successorOf(name, 'true') === undefined)
    .map(([name]) => name);
  expect(hidden.filter((name) => !isNamed(name))).toEqual([]);
});

it('a feature gate is read unless docs/compatibility.md says that it has no effect', () => {
  const unread = Object.keys(FEATURE_GATES).filter(
    (gate) => !new RegExp(`features\\.${gate}\\b`).test(serverCode),
  );
  expect(differences('gate', 'no effect').toSorted()).toEqual(unread.toSorted());
});
