import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { TestProject } from 'vitest/node';

declare module 'vitest' {
  interface ProvidedContext {
    /** The reason why dist/ could not be built; empty if the build succeeded. */
    buildFailure: string;
  }
}

declare global {
  /** The build of this test run. Each Vitest project loads this file again. */
  var buildOfTestRun: Promise<string> | undefined;
}

/**
 * Builds dist/ once before the tests of all projects. If the build fails, `binaryPath` throws, so
 * only the tests that start a program fail.
 */
export default async function setup(project: TestProject): Promise<void> {
  globalThis.buildOfTestRun ??= build();
  project.provide('buildFailure', await globalThis.buildOfTestRun);
}

/** Runs the build. Returns the reason if it fails, and an empty string otherwise. */
function build(): Promise<string> {
  const name = process.env.ETCDKIT_QUICK_BUILD ? 'quick-build.js' : 'build.js';
  const script = fileURLToPath(new URL(`../../scripts/${name}`, import.meta.url));
  return promisify(execFile)(process.execPath, [script, '--no-types']).then(
    () => '',
    (error: Error) => error.message,
  );
}
