import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { AuthClient } from '../../src/client/auth-client.js';
import { Client } from '../../src/client/client.js';
import { ClusterClient } from '../../src/client/cluster-client.js';
import { KvClient } from '../../src/client/kv-client.js';
import { LeaseClient } from '../../src/client/lease-client.js';
import { MaintenanceClient } from '../../src/client/maintenance-client.js';
import { WatchClient } from '../../src/client/watch-client.js';
import * as exported from '../../src/index.js';
import { codeSpans, ROOT, readDocument } from './markdown.js';

const text = readDocument('docs/reference/client.md').replace(/^```.*?^```/gms, '');
const spans = codeSpans(text);
const words = new Set(spans.flatMap((span) => span.match(/[\w$]+/g) ?? []));

/** The client's classes, keyed by the expression through which users access them. */
const CLASSES = {
  client: Client,
  'client.kv': KvClient,
  'client.lease': LeaseClient,
  'client.watch': WatchClient,
  'client.cluster': ClusterClient,
  'client.maintenance': MaintenanceClient,
  'client.auth': AuthClient,
  session: exported.Session,
  lock: exported.Lock,
  election: exported.Election,
};

/** Returns the public methods and accessors of a class and of the classes that it extends. */
function members(prototype: object): string[] {
  if (prototype === Object.prototype) return [];
  const own = Object.getOwnPropertyNames(prototype).filter((name) => name !== 'constructor');
  return [...own, ...members(Object.getPrototypeOf(prototype))];
}

/** Returns the names of the members of an interface in a source file. */
function fieldsOf(path: string, name: string): string[] {
  const text = readFileSync(`${ROOT}/src/${path}`, 'utf8');
  const body = new RegExp(`interface ${name}\\b[^{]*\\{(.*?)\\n\\}`, 's').exec(text)?.[1] ?? '';
  return [...body.matchAll(/^ {2}(?:readonly )?(\w+)\??:/gm)].map(([, field = '']) => field);
}

describe('docs/reference/client.md', () => {
  it.each(Object.entries(CLASSES))('names each method of %s', (expression, { prototype }) => {
    const names = members(prototype);
    expect(names.length).toBeGreaterThan(1);
    const isNamed = (name: string): boolean =>
      spans.some((span) => span.includes(`${expression}.${name}`)) ||
      // The page lists the accessors of locks and elections in a sentence, without a prefix.
      (['lock', 'election'].includes(expression) && spans.includes(name));
    expect(names.filter((name) => !isNamed(name))).toEqual([]);
  });

  it.each([
    ['client/client.ts', 'ClientOptions'],
    ['client/credentials.ts', 'CredentialOptions'],
    ['client/transport/connection-options.ts', 'ClientTlsOptions'],
    ['client/caller.ts', 'CallOptions'],
    ['client/call-context.ts', 'CallBounds'],
    ['client/watcher.ts', 'WatchOptions'],
    ['client/watcher.ts', 'WatchBounds'],
  ])('names each option in %s, %s', (path, name) => {
    const fields = fieldsOf(path, name);
    expect(fields).not.toEqual([]);
    expect(fields.filter((field) => !spans.includes(field) && !words.has(field))).toEqual([]);
  });

  it('names everything that the package exports', () => {
    const names = Object.keys(exported);
    expect(names).toContain('Client');
    expect(names.filter((name) => !words.has(name))).toEqual([]);
  });

  it('names no method that does not exist', () => {
    const methods = Object.entries(CLASSES).flatMap(([expression, { prototype }]) =>
      members(prototype).map((name) => `${expression}.${name}`),
    );
    const named = spans.flatMap((span) => span.match(/\bclient(?:\.\w+)+(?=\()/g) ?? []);
    expect(named.length).toBeGreaterThan(50);
    expect(named.filter((name) => !methods.includes(name))).toEqual([]);
  });
});
