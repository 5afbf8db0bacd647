/** See `../warnings.test.ts`. */
export const COMMAND_LINE_WARNINGS: Record<string, string[]> = {
  'cli/program/batch/prompt-history.ts': [
    'the history of the prompt is not saved: only a person sees the prompt, and no command depends on it',
  ],
  'cli/connection/context-changes.ts': [
    'a context stores no time limit or token: the flag applies to every command, and a later command that lacks it fails',
    'a setting names a pipe: the name is stored as it was given, and a later command without the pipe fails',
  ],
  'cli/connection/environment.ts': [
    'an ETCDCTL_ variable is unknown: etcdctl ignores it with the same line',
  ],
  'cli/connection/static-pod.ts': [
    "the API server's keys are not used: nobody has asked for decryption, each value is shown as encrypted, and a search that needs it fails",
  ],
  'cli/terminal/tool-log.ts': ['passes on the log lines of the tools and of the client'],
};
