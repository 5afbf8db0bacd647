import { describe, expect, it } from 'vitest';
import { GoFlagError, GoHelpRequested, parseGoFlags } from '../../src/base/go-flags.js';

/** Parses a command line for a tool with the flags `-raw` and `-index N`. */
function parse(...argv: string[]) {
  const taken: string[] = [];
  const rest = parseGoFlags((name) => {
    if (name !== 'raw' && name !== 'index') return undefined;
    return {
      takesNoValue: name === 'raw',
      set: (text) => {
        if (text === 'bad') throw new Error('parse error');
        taken.push(`${name} ${text}`);
      },
    };
  }, argv);
  return { taken, rest };
}

describe('parseGoFlags', () => {
  it('accepts one or two dashes, and values after = or in the next word', () => {
    expect(parse('-index', '1', '--index=2', '-raw', '--raw=false', 'DIR')).toEqual({
      taken: ['index 1', 'index 2', 'raw true', 'raw false'],
      rest: ['DIR'],
    });
    // A value may look like a flag, and a value after `=` may be empty.
    expect(parse('-index', '-raw', '-index=').taken).toEqual(['index -raw', 'index ']);
  });

  it('stops at the first word that is not a flag, and after --', () => {
    expect(parse('DIR', '-raw')).toEqual({ taken: [], rest: ['DIR', '-raw'] });
    expect(parse('-raw', '--', '-raw')).toEqual({ taken: ['raw true'], rest: ['-raw'] });
    expect(parse('-', '-raw')).toEqual({ taken: [], rest: ['-', '-raw'] });
  });

  it.each([
    [['-other'], 'flag provided but not defined: -other'],
    [['--other=1'], 'flag provided but not defined: -other'],
    [['-index'], 'flag needs an argument: -index'],
    [['-index', 'bad'], 'invalid value "bad" for flag -index: parse error'],
    [['-raw=bad'], 'invalid boolean value "bad" for -raw: parse error'],
    [['---raw'], 'bad flag syntax: ---raw'],
    [['-=1'], 'bad flag syntax: -=1'],
  ])("reports errors with Go's text: %j", (argv, message) => {
    expect(() => parse(...argv)).toThrow(new GoFlagError(message));
  });

  it('reports that help was requested', () => {
    expect(() => parse('-h')).toThrow(GoHelpRequested);
    expect(() => parse('-raw', '--help', '-other')).toThrow(GoHelpRequested);
  });
});
