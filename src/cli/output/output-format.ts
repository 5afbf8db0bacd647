/** The output formats that `-w` (`--write-out`) can choose, and the checks of that flag. */

import { CommandFailure, ExitCode } from '../exit.js';

/** The formats of etcdctl. */
export const ETCD_FORMATS = ['fields', 'json', 'protobuf', 'simple', 'table'] as const;
/** Formats that only etcdkit has. */
const MORE_FORMATS = ['csv', 'jsonl', 'junit', 'k8s', 'raw', 'yaml'] as const;

/** The values of `--write-out`. */
export const OUTPUT_FORMATS = [...ETCD_FORMATS, ...MORE_FORMATS].sort();

export type OutputFormat = (typeof ETCD_FORMATS)[number] | (typeof MORE_FORMATS)[number];

/** The formats in which the commands of etcdctl can print the response of a server. */
export const RESPONSE_FORMATS = ['simple', 'json', 'jsonl', 'yaml', 'fields', 'protobuf'] as const;

/** Whether etcdctl has the format too. */
export function isEtcdFormat(format: OutputFormat): boolean {
  return ETCD_FORMATS.some((each) => each === format);
}

/**
 * Checks the value of `--write-out`.
 * @throws CommandFailure if the format is unknown
 */
export function outputFormat(value: unknown): OutputFormat {
  const format = OUTPUT_FORMATS.find((candidate) => candidate === value);
  if (format !== undefined) return format;
  throw new CommandFailure(ExitCode.BadFeature, 'unsupported output format');
}

/**
 * Checks that the command supports the value of `--write-out`. A command that supports `json` but
 * not `jsonl` already prints one object per line, so for such a command `jsonl` is treated as
 * `json`.
 * @throws CommandFailure with a hint that lists the supported formats
 */
export function supportedFormat(value: unknown, supported: readonly OutputFormat[]): OutputFormat {
  const format = outputFormat(value);
  if (supported.includes(format)) return format;
  if (format === 'jsonl' && supported.includes('json')) return 'json';
  throw new CommandFailure(ExitCode.BadFeature, `${format} not supported as output format`, {
    hint: `this command has ${supported.join(', ')}`,
  });
}
