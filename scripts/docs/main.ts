import { readFileSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { readManifest } from '../../src/cli/catalog/manifest.js';
import { CHART_DATA, chartSvg } from './chart.js';
import { commandReference } from './command-reference.js';
import { measure } from './measure.js';
import { serverReference } from './server-reference.js';
import { terminalSvg } from './terminal-svg.js';
import { captureTop } from './top-screen.js';

/** Writes generated parts of `docs/`. The current directory is the root of the repository. */
export async function main([part, ...args]: readonly string[]): Promise<void> {
  switch (part) {
    case 'reference': {
      const commands = readManifest(pathToFileURL('oclif.manifest.json'));
      write('docs/reference/commands.md', commandReference(commands));
      return write('docs/reference/server.md', serverReference());
    }
    case 'measure':
      write(CHART_DATA.bench, `${JSON.stringify(await measure(args), null, 2)}\n`);
      return drawChart();
    case 'chart':
      return drawChart();
    case 'top':
      return write('docs/images/top.svg', terminalSvg('etcdkit top', await captureTop()));
    default:
      throw new Error('name one of: reference, measure, chart, top');
  }
}

function drawChart(): void {
  const groups = Object.values(CHART_DATA).map((path) => JSON.parse(readFileSync(path, 'utf8')));
  write('docs/images/figures.svg', chartSvg(groups));
}

function write(path: string, text: string): void {
  writeFileSync(path, text);
  console.log(`wrote ${path}`);
}
