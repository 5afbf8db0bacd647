import { lstatSync, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { Places } from './invocation.js';
import { type SecretName, writtenPart } from './planted.js';
import type { Scene } from './scene.js';
import { isDryRun, MAY_APPEAR, type Place, type Row } from './table.js';
import type { Ran } from './traced-run.js';

/** Files without data or keys, which other users must be able to read. */
const PUBLIC_FILE = /\.prom|\.crt|\.service|\.env|etcd\.yaml|README/;

export const PERMITS = MAY_APPEAR.flatMap(([secret, place, , names]) =>
  names.split(', ').map((name) => ({ secret, place, name })),
);
export type Permit = (typeof PERMITS)[number];

const filesIn = (top: string): string[] =>
  readdirSync(top, { recursive: true, encoding: 'utf8' })
    .map((name) => join(top, name))
    .filter((path) => lstatSync(path).isFile());

/**
 * Says what a run has let out, in words.
 * @param usedPermits gets the permits that the run has needed
 */
export function leaksOf(
  scene: Scene,
  row: Row,
  { output, trace }: Ran,
  { top, out, temporary }: Places,
  usedPermits: Set<Permit>,
): string[] {
  const { search } = scene;
  const leaks: string[] = [];
  const judge = (place: Place, secrets: readonly SecretName[], where: string = place): void => {
    for (const secret of secrets) {
      const permit = PERMITS.find(
        (each) =>
          each.secret === secret &&
          each.place === place &&
          `${row.command} `.startsWith(`${each.name} `),
      );
      if (permit === undefined || isDryRun(row)) leaks.push(`${secret} in ${where}`);
      else usedPermits.add(permit);
    }
  };
  judge('output', search.in(output));
  judge('arguments', search.in(Buffer.from(trace?.children ?? '')));
  for (const [place, sent] of Object.entries(scene.sent())) judge(place as Place, search.in(sent));
  for (const path of [...filesIn(out), ...filesIn(temporary)]) {
    const [secrets, name] = [search.in(writtenPart(path)), relative(top, path)];
    const isTemporary = /^tmp\/|\/\.(?!config)/.test(name);
    judge(isTemporary ? 'temporary files' : 'files', secrets, name);
    if (secrets.length > 0 && lstatSync(path).mode & 0o077) leaks.push(`others can read ${name}`);
  }
  for (const { path, mode, isDirectory } of trace?.created ?? []) {
    const name = relative(top, path);
    const isPublic = name.startsWith('out/') && (isDirectory || PUBLIC_FILE.test(name));
    // A directory that is private hides its subdirectories, and the cache of code has no data.
    const isHarmless =
      (isDirectory && name.split('/').length > 2) || /compile-cache|^\/(dev|proc)\//.test(path);
    if (mode & 0o077 && !isPublic && !isHarmless)
      leaks.push(`${name} is created with the mode ${mode.toString(8)}`);
  }
  return leaks;
}
