/**
 * Copies the version of package.json to the other files that name it. `npm version` runs this, in
 * the root of the repository. With --check it changes nothing, and fails if a file differs.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';

const IMAGE_TAG = /(?<=\betcdkit:)\d\S*/g;
const PLACES = {
  'src/base/version.ts': /(?<=PACKAGE_VERSION = ')[^']+/g,
  'charts/etcdkit/Chart.yaml': /(?<=^version: |^appVersion: ")[^"\s]+/gm,
  'docs/examples/etcd-follow.yaml': IMAGE_TAG,
  'docs/installing.md': /(?<=\betcdkit:|^etcdkit version: )\d\S*/gm,
};

try {
  main();
} catch (error) {
  console.error(`version: ${error.message}`);
  process.exitCode = 1;
}

function main() {
  const { check } = parseArgs({ options: { check: { type: 'boolean' } } }).values;
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
  const changes = new Map();
  for (const [path, place] of Object.entries(PLACES)) {
    const text = readFileSync(path, 'utf8');
    const found = text.match(place);
    if (found === null) throw new Error(`${path} names no version`);
    if (found.some((each) => each !== version)) changes.set(path, text.replace(place, version));
  }
  if (check && changes.size > 0) {
    const paths = [...changes.keys()].join(', ');
    throw new Error(`package.json has ${version}, unlike ${paths}: run "node scripts/version.js"`);
  }
  for (const [path, text] of changes) writeFileSync(path, text);
}
