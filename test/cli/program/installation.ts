import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { binaryPath } from '../../support/binary.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { makeTempDir } from '../../support/temp-dir.js';

/** A project that has installed a copy of the built program, oclif and the example plugin. */
export interface Installation {
  /** The project's node_modules. */
  readonly modules: string;
  /** The package name of the example plugin. */
  readonly example: string;
  /** Writes a file of the project and returns its path. */
  write(name: string, content: string): string;
  /** Runs `etcdkit` in the project's directory. */
  run(
    argv: readonly string[],
    environment?: Readonly<Record<string, string>>,
    input?: string,
  ): Promise<{ stdout: string; stderr: string; exitCode: number | undefined }>;
  remove(): Promise<void>;
}

export async function install(): Promise<Installation> {
  const root = join(binaryPath('etcdkit'), '../..');
  const { path, remove } = await makeTempDir();
  const modules = join(path, 'node_modules');
  const filter = (file: string): boolean => !file.endsWith('.cache');
  for (const name of ['bin', 'dist', 'package.json', 'oclif.manifest.json']) {
    cpSync(join(root, name), join(modules, 'etcdkit', name), { recursive: true, filter });
  }
  const oclif = 'node_modules/@oclif/core';
  cpSync(join(root, oclif), join(path, oclif), { recursive: true });
  // oclif's own dependencies.
  symlinkSync(join(root, 'node_modules'), join(modules, '@oclif/node_modules'));
  const source = join(import.meta.dirname, 'example-plugin');
  const example: string = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')).name;
  cpSync(source, join(modules, example), { recursive: true });
  return {
    modules,
    example,
    remove,
    write(name, content) {
      const file = join(path, name);
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, content);
      return file;
    },
    async run(argv, env = {}, input = '') {
      const program = join(modules, 'etcdkit/bin/etcdkit.js');
      const options = { cwd: path, env, extendEnv: false, input, reject: false };
      const { stdout, stderr, exitCode } = await execa(process.execPath, [program, ...argv], {
        ...options,
        stripFinalNewline: false,
        timeout: PATIENCE_MILLIS,
      });
      return { stdout, stderr, exitCode };
    },
  };
}
