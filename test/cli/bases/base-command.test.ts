import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { boolFlag } from '../../../src/base/flags/declaration.js';
import type { ParsedArguments } from '../../../src/cli/args/flag-set.js';
import { BaseCommand, type Invocation } from '../../../src/cli/bases/base-command.js';
import { HelpRequested } from '../../../src/cli/exit.js';

const FLAGS = { loud: boolFlag('loud', { short: 'l' }) };

class Greet extends BaseCommand<typeof FLAGS> {
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const text = `hello ${input.positionals.join(' ')}`;
    this.terminal.out(input.flags.loud ? text.toUpperCase() : text);
  }
}

async function greet(...argv: string[]): Promise<string> {
  let output = '';
  const invocation: Invocation = {
    program: 'etcdctl',
    commands: {},
    terminal: {
      environment: {},
      stdin: Readable.from([]),
      errorIsTerminal: false,
      out: (content) => {
        output += content;
      },
      error: () => {
        throw new Error('nothing to say on stderr');
      },
    },
  };
  await new Greet(argv, invocation).run();
  return output;
}

describe('a command', () => {
  it('gets its own flags and accepts the global flags of the program', async () => {
    expect(await greet('you', '-l')).toBe('HELLO YOU');
    expect(await greet('-w', 'json', 'you', '--loud=false')).toBe('hello you');
  });

  it('requests its help page instead of running if -h is given', async () => {
    await expect(greet('-lh')).rejects.toThrow(HelpRequested);
  });

  it('rejects flags that it does not declare', async () => {
    await expect(greet('--shout')).rejects.toThrow('unknown flag: --shout');
  });
});
