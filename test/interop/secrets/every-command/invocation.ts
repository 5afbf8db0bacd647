import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { vi } from 'vitest';
import { freePort } from '../../../support/loopback.js';
import { PATIENT_FLAGS } from '../../../support/patience.js';
import { runLine } from '../../../support/run-command.js';
import { S3_KEYS } from '../../../support/s3-server.js';
import { PLANTED } from './planted.js';
import { copyTree, type Scene } from './scene.js';
import type { Row } from './table.js';
import type { Invocation, Ran } from './traced-run.js';

/* Turns a row of the table into a command line, with directories of its own. */

const WITHOUT_DEBUG = ['serve', 'gateway start'];

/** The directories of one run. `out` is also its home. */
export function newPlaces(scene: Scene, { line, copied }: Row) {
  const top = mkdtempSync(join(scene.directory, 'run-'));
  const [out, temporary] = [join(top, 'out'), join(top, 'tmp')];
  for (const path of [out, temporary]) mkdirSync(path);
  if (copied !== undefined) copyTree(join(scene.inputs, copied), join(out, copied));
  if (line.includes('OUT/existing')) writeFileSync(join(out, 'existing'), '', { mode: 0o644 });
  return { top, out, temporary };
}
export type Places = ReturnType<typeof newPlaces>;

export interface Variant {
  /** How the cluster and its login are given. */
  readonly login: 'context' | 'variables' | 'flags' | 'refused';
  readonly flags?: readonly string[];
  readonly isDamaged?: boolean;
}

/** Also takes back what the last command has changed. */
export async function invocationOf(
  scene: Scene,
  row: Row,
  variant: Variant,
  places: Places,
): Promise<Invocation> {
  const { login, flags = [], isDamaged } = variant;
  const inputs = isDamaged ? scene.damaged : scene.inputs;
  const values: Record<string, string> = {
    ...(await scene.reset()),
    IN: inputs,
    OUT: places.out,
  };
  const words: string[] = [];
  for (const word of row.line.split(' ').filter(Boolean)) {
    if (word.includes('FREE')) values.FREE = `127.0.0.1:${await freePort()}`;
    words.push(word.replace(/\b[A-Z_]{2,}\b/, (name) => values[name] ?? name));
  }
  const refused = login === 'refused' && { user: `root:${PLANTED['refused password']}` };
  const settings = Object.entries(row.isOnline ? { ...scene.connection, ...refused } : {});
  const connection = {
    context: row.isOnline ? ['--context=prod', `--contexts-file=${inputs}/contexts.yaml`] : [],
    variables: [],
    flags: settings.map(([name, value]) => `--${name}=${value}`),
  }[login === 'refused' ? 'flags' : login];
  const variables = settings.map(([name, value]) => [`ETCDCTL_${name.toUpperCase()}`, value]);
  const debug = WITHOUT_DEBUG.includes(row.command) ? [] : ['--debug'];
  const patience = row.isOnline ? PATIENT_FLAGS : [];
  return {
    argv: [...row.command.split(' '), ...debug, ...connection, ...patience, ...flags, ...words],
    environment: {
      PATH: process.env.PATH ?? '',
      HOME: places.out,
      TMPDIR: places.temporary,
      NODE_OPTIONS: `--require=${join(import.meta.dirname, '../../../support/loopback-only.cjs')}`,
      EDITOR: 'printf edited >',
      ...S3_KEYS,
      ...(login === 'variables' && Object.fromEntries(variables)),
      ...row.environment,
    },
    stdin: row.stdin ?? '',
    stopAt: row.stopAt,
    mayFail: isDamaged || login === 'refused',
  };
}

/** A process takes far longer to start than most commands take to run. */
export async function runInWorker({ argv, environment, stdin }: Invocation): Promise<Ran> {
  const saved = { HOME: process.env.HOME, TMPDIR: process.env.TMPDIR };
  for (const name of Object.keys(saved)) vi.stubEnv(name, environment[name]);
  try {
    const { stdout, stderr, exitCode } = await runLine('etcdkit', argv, { environment, stdin });
    return { output: Buffer.concat([stdout, stderr]), exitCode };
  } finally {
    for (const [name, value] of Object.entries(saved)) vi.stubEnv(name, value);
  }
}
