/** `etcdkit/tools`: the operations for other programs. See docs/reference/tools.md. */
export type { OperationOptions, StepProgress } from './base/operation.js';
export { type Shortfall, ShortfallError, type ShortfallKind } from './base/shortfall.js';
export { ToolError, type ToolErrorKind } from './base/tool-error.js';
export { makeBackup, verifyBackup } from './tools/library/backups.js';
export {
  applyRestore,
  diff,
  history,
  planRestore,
  type RestorePlan,
} from './tools/library/keys.js';
export { readLog } from './tools/library/logs.js';
export { openSource, type Source } from './tools/library/source.js';
