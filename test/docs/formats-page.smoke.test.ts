import { describe, expect, it } from 'vitest';
import { type ManifestCommand, readManifest } from '../../src/cli/catalog/manifest.js';
import { isEtcdFormat, OUTPUT_FORMATS } from '../../src/cli/output/output-format.js';
import { codeSpans, readDocument, tableRows } from './markdown.js';

const page = readDocument('docs/reference/formats.md');
const commands = Object.values(readManifest(new URL('../../oclif.manifest.json', import.meta.url)));

function namesOf(isWanted: (command: ManifestCommand) => boolean): string[] {
  const ids = commands.filter(isWanted).map(({ id }) => id);
  return ids.map((id) => id.replaceAll(':', ' ')).sort();
}

describe('the lists of formats.md agree with the declarations of the commands', () => {
  const rows = tableRows(page).filter(({ section }) => section === 'Output formats');
  const commandsByFormat = new Map(
    rows.map(({ cells }) => [codeSpans(cells.format ?? '')[0], codeSpans(cells.commands ?? '')]),
  );

  it('for the formats that etcdkit adds', () => {
    const added = OUTPUT_FORMATS.filter((format) => !isEtcdFormat(format));
    expect([...commandsByFormat.keys()].sort()).toEqual(added);
  });

  it.each(['csv', 'k8s', 'raw', 'junit'])('for the commands that print %s', (format) => {
    expect(commandsByFormat.get(format)?.toSorted()).toEqual(
      namesOf(({ formats = [] }) => formats.includes(format)),
    );
  });

  it('for the commands that take an encoding', () => {
    const listed = codeSpans(/^(.*) take `--key-encoding`/m.exec(page)?.[1] ?? '');
    expect(listed.sort()).toEqual(namesOf(({ flags }) => 'key-encoding' in flags));
  });

  it('for the commands that read members, leases, alarms and users from a file', () => {
    const listed = codeSpans(/^(.*) take one source with `--from`/m.exec(page)?.[1] ?? '');
    expect(listed.sort()).toEqual(
      namesOf(
        ({ id, flags }) => /^(member|lease|alarm|auth|user|role):/.test(id) && 'from' in flags,
      ),
    );
  });
});
