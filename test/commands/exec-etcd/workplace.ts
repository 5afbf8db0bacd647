import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { execa } from 'execa';
import { binaryPath } from '../../support/binary.js';
import { tempDir } from '../../support/temp-dir.js';

/** Returns a directory with `etcdkit` on the path, and functions that run programs there. */
export async function workplace(variables: Record<string, string> = {}) {
  const cwd = await tempDir();
  const temporary = join(cwd, 't');
  mkdirSync(temporary);
  symlinkSync(binaryPath('etcdkit'), join(cwd, 'etcdkit'));
  const patience = { ETCDCTL_DIAL_TIMEOUT: '60s', ETCDCTL_COMMAND_TIMEOUT: '60s' };
  const path = { PATH: `${cwd}${delimiter}${process.env.PATH}`, TMPDIR: temporary };
  const env = { ...path, ...patience, ...variables };
  const run = (...argv: string[]) =>
    execa('etcdkit', argv, { cwd, env, extendEnv: false, reject: false });
  const under = (flags: string[], script: string) => run('exec', ...flags, 'sh', '-ec', script);
  const write = (name: string, text: string | Buffer, mode = 0o644) =>
    writeFileSync(join(cwd, name), text, { mode });
  return { cwd, temporary, run, under, write };
}
