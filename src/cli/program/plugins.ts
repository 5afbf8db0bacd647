/**
 * Loads the oclif plugins that the variable ETCDKIT_PLUGINS names, and adapts their commands and
 * errors to this program.
 */

import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { isAbsolute, join } from 'node:path';
import type { Command } from '@oclif/core/command';
import { Plugin } from '@oclif/core/config';
import { errorMessage, isError } from '../../base/errors.js';
import { ParseError } from '../args/flag-set.js';
import type { ManifestCommand } from '../catalog/manifest.js';
import { CommandFailure, ExitCode, HelpRequested } from '../exit.js';

const PACKAGE_NAME = /^(@\w[\w.-]*\/)?\w[\w.-]*$/;

/**
 * Loads the plugins that the user has named.
 * @param names package names and absolute paths, separated by commas
 * @param root the directory of this package
 * @throws CommandFailure if a plugin cannot be loaded
 */
export async function loadPlugins(names: string, root: string): Promise<Plugin[]> {
  const plugins: Plugin[] = [];
  for (const name of names.split(',').map((each) => each.trim())) {
    if (name === '') continue;
    try {
      const directory = pluginDirectory(name, root);
      const plugin = new Plugin({ root: directory, type: 'user', errorOnManifestCreate: true });
      await plugin.load();
      if (!plugin.valid) throw new Error('its package.json has no "oclif" section');
      if (plugin.name === 'etcdkit') throw new Error('it has the name of the program');
      plugins.push(plugin);
    } catch (error) {
      const message = `cannot load the plugin ${JSON.stringify(name)}: ${errorMessage(error)}`;
      const hint = 'the variable ETCDKIT_PLUGINS names this plugin';
      throw new CommandFailure(ExitCode.Error, message, { cause: error, hint });
    }
  }
  return plugins;
}

/**
 * Returns the directory of a plugin. A package name is looked up where etcdkit finds its own
 * dependencies. The current directory is never searched, so that merely working in a directory
 * cannot run code from it.
 */
function pluginDirectory(name: string, root: string): string {
  const isPackage = (directory: string): boolean => existsSync(join(directory, 'package.json'));
  if (isAbsolute(name)) {
    if (isPackage(name)) return name;
    throw new Error('this is not a directory with a package.json');
  }
  if (!PACKAGE_NAME.test(name)) throw new Error('give a package name or an absolute path');
  const folders = createRequire(join(root, 'package.json')).resolve.paths(name) ?? [];
  const found = folders
    // NODE_PATH can contain relative paths.
    .filter((folder) => isAbsolute(folder))
    .map((folder) => join(folder, name))
    .find(isPackage);
  if (found === undefined) throw new Error('no such package is installed beside etcdkit');
  return found;
}

/** Returns what help pages need to know, with defaults for what a plugin's command leaves out. */
export function describeCommand(command: Command.Loadable): ManifestCommand {
  const { id, summary, description, usage, examples } = command;
  const exampleList = [examples ?? []].flat().map((example) => {
    const text =
      typeof example === 'string' ? example : `# ${example.description}\n${example.command}`;
    return text.replaceAll('<%= command.id %>', id.replaceAll(':', ' '));
  });
  return {
    section: 'Utility commands',
    programs: ['etcdkit'],
    ...command,
    summary: summary ?? description?.split('\n', 1)[0],
    usage: [usage].flat()[0] ?? id.replaceAll(':', ' '),
    examples: exampleList,
  } as ManifestCommand;
}

/**
 * Converts the errors that plugins throw to this program's own. They come from oclif, or from
 * another installation of etcdkit, whose classes are not ours.
 */
export function ownError(error: unknown): unknown {
  if (!isError(error) || error instanceof CommandFailure) return error;
  const { name, message, cause } = error;
  if (name === 'HelpRequested') return new HelpRequested();
  if (name === 'ParseError') return new ParseError(message);
  if (name === 'CommandFailure') {
    const { exitCode, hint } = error as CommandFailure;
    return new CommandFailure(exitCode, message, {
      cause,
      ...(hint === undefined ? {} : { hint }),
    });
  }
  const { oclif, code } = error as { oclif?: { exit?: number | false }; code?: string };
  if (typeof oclif?.exit !== 'number') return error;
  // `this.exit()` ends a command without a message.
  return new CommandFailure(oclif.exit, code === 'EEXIT' ? undefined : message, { cause: error });
}
