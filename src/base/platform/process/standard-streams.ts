/** The outputs of this process, for a library whose user has asked for them. */
export const standardStreams = {
  stdout: (text: string): void => void process.stdout.write(text),
  stderr: (text: string): void => void process.stderr.write(text),
};
