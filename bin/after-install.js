/**
 * npm runs this after it has installed the package.
 *
 * Releases up to 0.1.0 also installed commands with the names of etcd's programs. This links those
 * names again, so that they still work after an update.
 *
 * The first command that runs saves its compiled code beside the program, so that later commands
 * start faster. Users of a global installation usually can't write to that directory. This script
 * therefore runs one command now, against a temporary server, and loads the server's program.
 */
const { spawnSync } = require('node:child_process');
const { existsSync } = require('node:fs');
const { join, resolve } = require('node:path');

const isGlobal = process.env.npm_config_global === 'true';

if (existsSync(join(__dirname, '../dist/cli/drop-in-names.js'))) {
  import('../dist/cli/drop-in-names.js')
    .then(({ keepNames }) => keepNames(resolve(__dirname, '..'), isGlobal))
    .catch((error) => {
      console.error(
        `etcdkit: run "etcdkit link" to have the names etcd and etcdctl: ${error.message}`,
      );
    });
  if (isGlobal) {
    const first = [process.execPath, join(__dirname, 'etcdctl.js'), 'get', 'key'];
    const argv = [join(__dirname, 'etcdkit.js'), 'exec', '--', ...first];
    for (const each of [argv, [join(__dirname, 'etcd.js'), '--version']]) {
      // If this fails, commands only start slower.
      spawnSync(process.execPath, each, { stdio: 'ignore', timeout: 10_000 });
    }
  }
}
