import { writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { readManifest } from '../../src/cli/catalog/manifest.js';
import { commandReference } from './command-reference.js';
import { measure } from './measure.js';
import { serverReference } from './server-reference.js';
import { terminalSvg } from './terminal-svg.js';
import { captureTop } from './top-screen.js';
import { captureUi } from './ui-picture.js';
import { verdictReference } from './verdict-reference.js';

/** Writes generated parts of `docs/`. The current directory is the root of the repository. */
export async function main([part, ...args]: readonly string[]): Promise<void> {
  switch (part) {
    case 'reference': {
      const commands = readManifest(pathToFileURL('oclif.manifest.json'));
      write('docs/reference/commands.md', commandReference(commands));
      write('docs/reference/verdicts.md', verdictReference());
      return write('docs/reference/server.md', serverReference());
    }
    case 'measure':
      return measure(args);
    case 'top':
      return write('docs/images/top.svg', terminalSvg('etcdkit top', await captureTop()));
    case 'ui':
      return write('docs/images/ui.png', await captureUi());
    default:
      throw new Error('name one of: reference, measure, top, ui');
  }
}

function write(path: string, content: string | Buffer): void {
  writeFileSync(path, content);
  console.log(`wrote ${path}`);
}
