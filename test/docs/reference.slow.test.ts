import { describe, expect, inject, it } from 'vitest';
import { commandReference } from '../../scripts/docs/command-reference.js';
import { serverReference } from '../../scripts/docs/server-reference.js';
import { readManifest } from '../../src/cli/catalog/manifest.js';
import { readDocument } from './markdown.js';

describe('the reference is current (if not, run `npm run docs`)', () => {
  it('for the commands', () => {
    expect(inject('buildFailure')).toBe('');
    const commands = readManifest(new URL('../../oclif.manifest.json', import.meta.url));
    expect(readDocument('docs/reference/commands.md')).toBe(commandReference(commands));
  });

  it('for the server', () => {
    expect(readDocument('docs/reference/server.md')).toBe(serverReference());
  });
});
