/**
 * Lists the known vulnerabilities of the packages that users get, and fails if there are any. Run it
 * after a build.
 *
 * The build bundles many development dependencies into the program, so `npm audit --omit=dev`
 * misses them. Plain `npm audit` also reports the tools of the tests, which nobody gets.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { packagesInNotices } from './packing/licences.js';

process.chdir(fileURLToPath(new URL('..', import.meta.url)));

const locked = JSON.parse(readFileSync('package-lock.json', 'utf8')).packages;
const bundled = new Set(
  packagesInNotices(readFileSync('dist/LICENSES.txt', 'utf8')).map(
    ({ name, version }) => `${name}@${version}`,
  ),
);

const findings = Object.values(await vulnerablePackages()).flatMap(findingsOf);
console.log(findings.join('\n') || 'No shipped package has a known vulnerability.');
process.exitCode = findings.length === 0 ? 0 : 1;

/** Returns npm's report on all packages of the lock file, by their names. */
async function vulnerablePackages() {
  const argv = ['audit', '--json', '--package-lock-only', '--include=dev'];
  // npm exits with 1 both when it finds something and when it cannot ask the registry.
  const { stdout, stderr } = await execa('npm', argv, { reject: false });
  const { vulnerabilities } = JSON.parse(stdout || '{}');
  if (vulnerabilities === undefined) throw new Error(`npm audit has failed: ${stderr || stdout}`);
  return vulnerabilities;
}

function findingsOf({ name, nodes, via }) {
  // A name in `via` only points to a vulnerable dependency, which has a report of its own.
  const advisories = via.filter((each) => typeof each !== 'string');
  return nodes.flatMap((path) => {
    const { version, dev } = locked[path];
    const title = `${name}@${version}`;
    if (dev === true && !bundled.has(title)) return [];
    return advisories.map((each) => `${title}: ${each.severity}: ${each.title} ${each.url}`);
  });
}
