import { onTestFinished } from 'vitest';
import type { Answers, Failure } from '../../src/cli/ui/page/api.js';
import { formatQuery, type Query } from '../../src/cli/ui/page/query.js';
import { PATIENT_COMMAND } from './patience.js';
import { type RunOptions, type RunResult, startBinary } from './run-binary.js';

/** The built `etcdkit ui`. */
export interface Ui {
  readonly url: string;
  /** Asks as the page does. Throws the message of a failure. */
  ask<Path extends keyof Answers>(path: Path, query?: Query): Promise<Answers[Path]>;
  stop(): Promise<RunResult>;
}

export async function startUi(argv: readonly string[], options?: RunOptions): Promise<Ui> {
  const patience = argv.some((word) => word.includes('-timeout')) ? [] : [PATIENT_COMMAND];
  const { child, done, until } = startBinary('etcdkit', ['ui', ...patience, ...argv], options);
  let printed = '';
  child.stdout.on('data', (chunk) => {
    printed += chunk;
  });
  await until('\n');
  const url = printed.trim();
  return {
    url,
    async ask(path, query = {}) {
      const response = await fetch(`${url}api/${path}?${formatQuery(query)}`);
      if (response.ok) return (await response.json()) as Answers[typeof path];
      throw new Error(((await response.json()) as Failure).message);
    },
    stop() {
      child.kill('SIGINT');
      return done;
    },
  };
}

/** Like {@link startUi}, until the running test ends. */
export async function uiForTest(...argv: string[]): Promise<Ui> {
  const ui = await startUi(argv);
  onTestFinished(async () => void (await ui.stop()));
  return ui;
}
