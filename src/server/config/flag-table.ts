import { boolFlag, type Flag, type Flags } from '../../base/flags/declaration.js';
import { CLUSTERING, MEMBER } from './cluster-flags.js';
import { JOINING } from './join-flags.js';
import { FEATURES, IGNORED, OBSERVING, OTHER, SECURITY } from './service-flags.js';
import { ANYTHING } from './value-types.js';

const IGNORED_FLAG: Flag = {
  ...boolFlag('', { hidden: true, since: '2', yaml: false }),
  valueType: ANYTHING,
};

/** The flags of the server under the headings of the help text. */
export const SECTIONS: Readonly<Record<string, Flags>> = {
  Member: MEMBER,
  Clustering: { ...CLUSTERING, ...JOINING },
  Security: SECURITY,
  'Logging, monitoring and tracing': OBSERVING,
  Features: FEATURES,
  Other: { ...OTHER, ...Object.fromEntries(IGNORED.map((name) => [name, IGNORED_FLAG])) },
};

export type ServerFlags = typeof MEMBER &
  typeof CLUSTERING &
  typeof JOINING &
  typeof SECURITY &
  typeof OBSERVING &
  typeof FEATURES &
  typeof OTHER;

/** All flags of the server, in the order of the help text. */
export const SERVER_FLAGS: ServerFlags = Object.assign({}, ...Object.values(SECTIONS));
