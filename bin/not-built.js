/** Explains why a launcher could not load the program, if the reason is a clone without a build. */
const { existsSync } = require('node:fs');
const { join, resolve } = require('node:path');

module.exports = (error) => {
  const root = resolve(__dirname, '..');
  if (existsSync(join(root, 'dist/cli/start.cjs'))) throw error;
  console.error(`Error: etcdkit is not built yet. To build it, run this in ${root}:\n  npm ci`);
  process.exit(1);
};
