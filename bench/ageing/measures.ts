import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { globSync } from 'tinyglobby';
import { memoryOf } from '../harness/server-process.js';
import type { AgedProcess, HeapBytes } from './aged-process.js';
import type { Site } from './site.js';

/** Everything in `tmp`, and what has a name for unfinished files elsewhere. */
const TEMPORARY_PATH = /^tmp\/.|[./](tmp|part|partial)\b|\/source-/;

/** Each returns undefined for a process that has no such thing. */
export type Measure = (process: AgedProcess, site: Site) => Promise<number | undefined>;

export async function collectGarbage(process: AgedProcess, site: Site): Promise<HeapBytes> {
  const { probe, endpoint } = process.plan;
  if (probe !== undefined || endpoint === undefined) return process.ask('bytes');
  const { body } = await site.http(endpoint, { path: '/debug/pprof/heap?gc=1&debug=1' });
  const bytes = /^# HeapAlloc = (\d+)$/m.exec(body)?.[1];
  if (bytes === undefined) throw new Error(`no heap profile: ${body}`);
  return { live: Number(bytes) };
}

export const anonymousBytes: Measure = async (process) => memoryOf(process.requirePid()).anonymous;

export const descriptors: Measure = async (process) =>
  readdirSync(`/proc/${process.requirePid()}/fd`).length;

export const threads: Measure = async (process) =>
  readdirSync(`/proc/${process.requirePid()}/task`).length;

export const temporaryFiles: Measure = async ({ plan }) =>
  globSync('**', { cwd: plan.directory, dot: true, onlyFiles: false }).filter((path) =>
    TEMPORARY_PATH.test(path),
  ).length;

export const metricSeries: Measure = async ({ plan: { role, endpoint, directory } }, site) => {
  if (role === 'ui') return undefined;
  const path = role === 'grpc-proxy' ? '/proxy/metrics' : '/metrics';
  const text =
    endpoint === undefined
      ? readFileSync(join(directory, 'metrics.prom'), 'utf8')
      : (await site.http(endpoint, { path })).body;
  return text.split('\n').filter((line) => /^\w/.test(line)).length;
};
