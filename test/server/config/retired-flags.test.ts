import { describe, expect, it } from 'vitest';
import { environmentName } from '../../../src/server/config/environment.js';
import type { ParsedServerConfig } from '../../../src/server/config/parse-server-config.js';
import { config, messages, parse, parseFile, verifyError } from './support.js';

/** The flag of 3.6, its value on a command line and in a file, and its successor. */
type Case = readonly [old: string, value: string, inFile: string, successor: string];

const renamed = (name: string, value: string, inFile = value): Case => [
  `experimental-${name}`,
  value,
  inFile,
  `--${name}=${value}`,
];
const duration = (name: string): Case => renamed(name, '7s', '7000000000');
const gated = (name: string, gate: string, value = 'true'): Case => [
  `experimental-${name}`,
  value,
  value,
  `--feature-gates=${gate}=${value}`,
];

const CASES: readonly Case[] = [
  duration('compact-hash-check-time'),
  duration('compaction-sleep-interval'),
  duration('corrupt-check-time'),
  duration('downgrade-check-time'),
  duration('warning-apply-duration'),
  duration('warning-unary-request-duration'),
  duration('watch-progress-notify-interval'),
  renamed('bootstrap-defrag-threshold-megabytes', '7'),
  renamed('compaction-batch-limit', '7'),
  renamed('enable-distributed-tracing', 'true'),
  renamed('memory-mlock', 'true'),
  renamed('peer-skip-client-san-verification', 'true'),
  renamed('snapshot-catchup-entries', '7'),
  ['experimental-snapshot-catch-up-entries', '7', '7', '--snapshot-catchup-entries=7'],
  gated('compact-hash-check-enabled', 'CompactHashCheck'),
  gated('enable-lease-checkpoint', 'LeaseCheckpoint'),
  gated('initial-corrupt-check', 'InitialCorruptCheck'),
  gated('stop-grpc-service-on-defrag', 'StopGRPCServiceOnDefrag'),
  gated('txn-mode-write-with-shared-buffer', 'TxnModeWriteWithSharedBuffer', 'false'),
  ['log-output', 'stdout', '[stdout]', '--log-outputs=stdout'],
  ['debug', 'true', 'true', '--log-level=debug'],
];

const warnings = ({ logs }: ParsedServerConfig): string =>
  logs.flatMap(({ level, message }) => (level === 'warn' ? [message] : [])).join('\n');

describe('a flag of etcd 3.4 to 3.6', () => {
  it.each(CASES)('acts as its successor, and names it: %s', (old, value, inFile, successor) => {
    const expected = config(parse([successor]));
    expect(expected).not.toEqual(config(parse([])));
    for (const parsed of [
      parse([`--${old}=${value}`]),
      parse([], { [environmentName(old)]: value }),
      parseFile(`${old}: ${inFile}`),
    ]) {
      expect(config(parsed)).toEqual(expected);
      expect(warnings(parsed)).toContain(`--${old} is deprecated; use ${successor.split('=')[0]}`);
      expect(warnings(parsed)).not.toMatch(/unknown|unrecognized/);
    }
  });

  it('works together with others of its kind', () => {
    const tracing = [
      'enable-distributed-tracing',
      'distributed-tracing-address=127.0.0.1:1',
      'distributed-tracing-service-name=s',
      'distributed-tracing-instance-id=i',
      'distributed-tracing-sampling-rate=5',
    ];
    const old = [...tracing, 'enable-lease-checkpoint', 'enable-lease-checkpoint-persist'];
    const gates = '--feature-gates=PriorityRequest=true';
    expect(config(parse([gates, ...old.map((flag) => `--experimental-${flag}`)]))).toEqual(
      config(
        parse([
          `${gates},LeaseCheckpoint=true,LeaseCheckpointPersist=true`,
          ...tracing.map((flag) => `--${flag}`),
        ]),
      ),
    );
  });

  it.each([
    ['--experimental-corrupt-check-time=1s', '--corrupt-check-time=2s'],
    ['--experimental-initial-corrupt-check', '--feature-gates=InitialCorruptCheck=false'],
  ])('gives way to its successor: %s', (old, successor) => {
    const parsed = parse([successor, old]);
    expect(config(parsed)).toEqual(config(parse([successor])));
    expect(warnings(parsed)).toContain('is ignored, because its successor');
  });

  it.each([
    '--enable-v2',
    '--experimental-enable-v2v3=/v2',
    '--proxy=off',
    '--proxy-failure-wait=5000',
    '--discovery-proxy=http://127.0.0.1:1',
    '--discovery-fallback=proxy',
    '--log-package-levels=etcdserver=DEBUG',
    '--logger=capnslog',
  ])('without a successor is said to have no effect: %s', (flag) => {
    const parsed = parse([flag]);
    expect(config(parsed)).toEqual(config(parse([])));
    expect(warnings(parsed)).toMatch(new RegExp(`${flag.split('=')[0]}\\S* has no effect`));
  });

  it('does not turn a proxy into a member', () => {
    expect(verifyError(parse(['--proxy=on']))).toContain('etcd grpc-proxy');
    expect(verifyError(parseFile('proxy: readonly'))).toContain('etcd grpc-proxy');
  });

  it('with an invalid value stops the start only on the command line, as in etcd 3.7', () => {
    expect(parse(['--experimental-corrupt-check-time=x'])).toMatchObject({ code: 2 });
    for (const parsed of [
      parse([], { ETCD_DEBUG: 'yes' }),
      parseFile('experimental-corrupt-check-time: 5m'),
    ]) {
      expect(config(parsed)).toEqual(config(parse([])));
      expect(messages(parsed).join()).toContain('ignored because its value is invalid');
    }
  });
});
