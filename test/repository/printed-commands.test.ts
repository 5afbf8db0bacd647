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

it('a line that adds --endpoints by itself is fitted to the variables of the shell', () => {
  // `context set`, which this file prints, reads no variables.
  const exempt = ['src/cli/connection/login-scope.ts'];
  const unfitted = files.filter(
    ({ path, code }) => !exempt.includes(path) && !code.includes('etcdkitLine('),
  );
  expect(uses(unfitted, /--endpoints[= ]\$\{|['"`]--endpoints=[A-Z]/)).toEqual([]);
});
