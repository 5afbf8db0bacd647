/** Describes the built commands, for oclif and for the start of the program. */

/**
 * Lets oclif's plugin loader describe the commands in dist/commands.
 * @returns the text of oclif.manifest.json, and the commands sorted by id
 */
export async function createManifest(root) {
  const { Plugin } = await import('@oclif/core/config');
  const plugin = new Plugin({ root, ignoreManifest: true, errorOnManifestCreate: true });
  await plugin.load();
  await completeFlags(plugin);
  const { manifest } = plugin;
  // In the order in which oclif has sorted them, so that each build writes the same text.
  const commands = Object.fromEntries(plugin.commands.map(({ id }) => [id, manifest.commands[id]]));
  const { version } = manifest;
  return {
    text: JSON.stringify({ commands, version }, withoutDefaults),
    commands: Object.values(commands).sort((left, right) => (left.id < right.id ? -1 : 1)),
  };
}

/** Returns the constants that `start.ts` declares, as esbuild's `define` takes them. */
export function startConstants(commands, shortcutIds) {
  const programs = [...new Set(commands.flatMap((command) => command.programs))];
  const idsOf = (name) =>
    commands.filter((each) => each.programs.includes(name)).map(({ id }) => id);
  return {
    COMMAND_IDS: JSON.stringify(Object.fromEntries(programs.map((name) => [name, idsOf(name)]))),
    SHORTCUT_IDS: JSON.stringify(shortcutIds),
  };
}

/** Every start with oclif parses the manifest, so it leaves out what oclif assumes anyway. */
function withoutDefaults(name, value) {
  return value === false && ['hasDynamicHelp', 'multiple'].includes(name) ? undefined : value;
}

/** Adds what oclif omits: which flags are secret, and the defaults of those that are on by default. */
async function completeFlags(plugin) {
  for (const [id, command] of Object.entries(plugin.manifest.commands)) {
    const { flags = {} } = await plugin.findCommand(id, { must: true });
    for (const [name, flag] of Object.entries(flags)) {
      if (flag.secret !== undefined) command.flags[name].secret = flag.secret;
      if (flag.type === 'boolean' && flag.defaultText === 'true') {
        command.flags[name].default = flag.defaultText;
      }
    }
  }
}
