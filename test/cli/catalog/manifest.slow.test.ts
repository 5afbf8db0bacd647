import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Config } from '@oclif/core/config';
import { describe, expect, it } from 'vitest';
import { PACKAGE_VERSION } from '../../../src/base/version.js';
import { findCommand } from '../../../src/cli/args/command-tree.js';
import { readManifest } from '../../../src/cli/catalog/manifest.js';
import { commandWords, programTree } from '../../../src/cli/catalog/program-tree.js';
import { binaryPath } from '../../support/binary.js';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const manifest = new URL('../../../oclif.manifest.json', import.meta.url);

describe('oclif.manifest.json', () => {
  it('lists the commands that oclif finds in dist', async () => {
    binaryPath('etcdkit');
    const config = await Config.load({ root, ignoreManifest: true });
    expect(config.commandIDs.sort()).toEqual(Object.keys(readManifest(manifest)).sort());
    expect(config.bin).toBe('etcdkit');
    expect(config.topicSeparator).toBe(' ');
  });

  it('lets oclif run a command', async () => {
    binaryPath('etcdkit');
    const script = `
      import { Config } from '@oclif/core/config';
      const config = await Config.load(process.cwd());
      await config.runCommand('version');`;
    const argv = ['--input-type=module', '--eval', script];
    const { stdout } = await promisify(execFile)(process.execPath, argv, { cwd: root });
    expect(stdout).toContain(PACKAGE_VERSION);
  });

  it('contains only commands that can be called by their names and have a summary and a usage', () => {
    const commands = readManifest(manifest);
    for (const command of Object.values(commands)) {
      for (const program of command.programs) {
        const words = [...commandWords(program, command.id), 'argument'];
        const found = findCommand(programTree(program, commands), words);
        expect(found.node.id).toBe(command.id);
      }
      expect(command.summary).not.toBe('');
      expect(command.usage).not.toBe('');
    }
  });
});

describe('the version', () => {
  it('equals the package version', () => {
    const { version } = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'));
    expect(PACKAGE_VERSION).toBe(version);
  });
});
