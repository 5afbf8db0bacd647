/**
 * npm runs this after it has installed the package.
 *
 * In a project, this links the names of etcd's programs for the project's npm scripts. A global
 * installation gets them only from `etcdkit link`, because they could hide the system's programs.
 * Nothing else depends on this script, which npm 12 skips by default.
 */
const { existsSync } = require('node:fs');
const { join, resolve } = require('node:path');

const isGlobal = process.env.npm_config_global === 'true';

if (!isGlobal && existsSync(join(__dirname, '../dist/cli/drop-in-names.js'))) {
  import('../dist/cli/drop-in-names.js')
    .then(({ linkInProject }) => linkInProject(resolve(__dirname, '..')))
    .catch((error) => {
      console.error(
        `etcdkit: run "etcdkit link" to have the names etcd and etcdctl: ${error.message}`,
      );
    });
}
