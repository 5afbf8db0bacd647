import { quoteGo } from '../../base/go-format.js';

const SERVER_VERSION = 'etcd_server_version';
const GRPC_CODE = /grpc_code="([^"]*)"/;

/** A metric in Prometheus' text format, without its values. */
interface MetricFamily {
  readonly name: string;
  readonly description: string;
  type: string;
  /** Names and labels of the samples. */
  readonly samples: string[];
}

/**
 * Returns the documentation of a server's metrics, sorted by name: description, type and labels
 * (etcd: tools/etcd-dump-metrics). Member ids and gRPC status codes are replaced, because they
 * differ between servers.
 * @param text what the server returns for `/metrics`
 */
export function metricDocumentation(text: string): string {
  const families = parseFamilies(text).toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const version = families.find(({ name }) => name === SERVER_VERSION)?.samples[0] ?? 'unknown';
  return `# server version: ${version}\n\n${families.map(familyText).join('\n\n')}\n`;
}

function parseFamilies(text: string): MetricFamily[] {
  const families: MetricFamily[] = [];
  for (const line of text.split('\n')) {
    const help = /^# HELP (\S+) ?(.*)$/.exec(line);
    if (help !== null) {
      const [, name = '', description = ''] = help;
      families.push({ name, description, type: '', samples: [] });
      continue;
    }
    const family = families.at(-1);
    if (family === undefined || line === '') continue;
    const type = /^# TYPE \S+ (.*)$/.exec(line)?.[1];
    if (type !== undefined) family.type = type;
    // The value follows the last space. Labels may contain spaces.
    else family.samples.push(line.slice(0, line.lastIndexOf(' ')));
  }
  return families;
}

function familyText({ name, description, type, samples }: MetricFamily): string {
  const codes = new Set(samples.flatMap((sample) => GRPC_CODE.exec(sample)?.[1] ?? []));
  const lines = [
    `# name: ${quoteGo(name)}`,
    `# description: ${quoteGo(description)}`,
    `# type: ${quoteGo(type)}`,
  ];
  if (codes.size > 0) lines.push('# gRPC codes: ');
  for (const code of [...codes].toSorted()) lines.push(`#  - ${quoteGo(code)}`);
  const general = new Set(samples.map(withoutIds));
  return [...lines, ...(codes.size > 0 ? [...general].toSorted() : general)].join('\n');
}

function withoutIds(sample: string): string {
  return sample
    .replace(GRPC_CODE, 'grpc_code="CODE"')
    .replace(/\bLocal="[^"]*"/, 'Local="LOCAL_NODE_ID"')
    .replace(/\b(Remote|To|From)="[^"]*"/, '$1="REMOTE_PEER_NODE_ID"');
}
