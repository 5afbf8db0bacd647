type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the program and arguments that open a file in the user's editor. A shell reads the
 * variable, as for git, so it may have arguments and quotes. The path is never part of its text.
 */
export function editorCommand(environment: Environment, path: string): string[] {
  const editor = environment.VISUAL || environment.EDITOR;
  if (process.platform !== 'win32')
    return ['/bin/sh', '-c', `${editor || 'vi'} "$@"`, 'editor', path];
  const words = [...(editor || 'notepad').matchAll(/"([^"]*)"|\S+/g)];
  return [...words.map(([word, quoted]) => quoted ?? word), path];
}
