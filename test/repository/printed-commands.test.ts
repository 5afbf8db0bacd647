import { expect, it } from 'vitest';
import { type SourceFile, sourceFiles } from './sources.js';

const files = sourceFiles();
const BUILDER = 'src/tools/doctor/advice.ts';

function uses(all: readonly SourceFile[], pattern: RegExp): string[] {
  return all.flatMap(({ path, text }) => {
    const found = pattern.exec(text.replace(/^ *(\/?\*|\/\/).*/gm, ''))?.[0];
    return found === undefined ? [] : `${path} has ${found}`;
  });
}

/** The program as the first word of a list or of a command, or a flag that names the cluster. */
const OWN_COMMAND =
  /\[\s*'etcdkit'|command(:| =)\s+['"`]etcd(kit|ctl|utl) |--(endpoints|user)=|[.{,] ?connectionFlags\b/;

it("only the builder writes the doctor's commands of etcdkit", () => {
  // These only pass the flags on.
  const passing = /\/(collect\/examine|examination\/[\w-]+)\.ts$/;
  const others = files.filter(
    ({ path }) => path.startsWith('src/tools/doctor/') && path !== BUILDER && !passing.test(path),
  );
  expect(uses(others, OWN_COMMAND)).toEqual([]);
  expect(
    uses(
      files.filter(({ path }) => path === BUILDER),
      OWN_COMMAND,
    ),
  ).toHaveLength(1);
});

it('no command with arguments is put together by hand', () => {
  // A command in quotes that has no value filled in only names that command.
  const byHand = /(?:[`"]|\\n +|: )etcdkit (?!needs|cannot|version|pipe)[a-z][a-z -]* \S*\$\{/;
  expect(uses(files, byHand)).toEqual([]);
  const example = { ...files[0], text: 'const hint = `etcdkit revert --rev=$' + '{last}`;' };
  expect(uses([example as SourceFile], byHand)).toHaveLength(1);
});

it('only the builder adds --endpoints to a line', () => {
  const others = files.filter(({ code }) => !code.includes('etcdkitLine('));
  expect(uses(others, /--endpoints[= ]\$\{|['"`]--endpoints=[A-Z]/)).toEqual([]);
});
