import { writeFileSync } from 'node:fs';
import { IS_LINUX } from '../system.js';

/**
 * Names this process for ps, top, pgrep and killall. On Linux the command line does not change, so
 * `ps -f` still shows the flags.
 */
export function nameProcess(name: string): void {
  if (!IS_LINUX) {
    process.title = name;
    return;
  }
  try {
    writeFileSync('/proc/self/comm', name);
  } catch {
    // Without /proc the process keeps the name `node`, which is harmless.
  }
}
