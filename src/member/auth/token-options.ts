import { errorMessage } from '../../base/errors.js';
import { parseGoDuration } from '../../base/go-format.js';
import { type Logger, silentLogger } from '../../base/logger.js';
import { MINUTE } from '../../base/period.js';
import type { Random } from '../../base/platform/random/random.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { JWT_ALGORITHMS } from './jwt-algorithms.js';
import { readJwtKeys } from './jwt-keys.js';
import { noTokens } from './no-tokens.js';
import { SimpleTokens } from './simple-tokens.js';
import type { TokenProvider } from './token-provider.js';

/** Default lifetime of a JWT, in ms. */
const DEFAULT_JWT_TTL_MILLIS = 5 * MINUTE;
const NANOS_PER_MILLI = 1_000_000;
const JWT_OPTIONS: ReadonlySet<string> = new Set(['sign-method', 'pub-key', 'priv-key', 'ttl']);
const NO_KEY = Buffer.alloc(0);

export interface TokenProviderOptions {
  /** The value of `--auth-token`: `simple`, `jwt,option=value,...`, or empty. */
  readonly text: string;
  /** How long a simple token stays valid after its last use, in seconds. */
  readonly simpleTtlSeconds: number;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'wallMillis'>;
  readonly random: Pick<Random, 'bytes'>;
  readonly logger: Logger;
  /** Reads a key file. */
  readonly readFile: (path: string) => Promise<Buffer>;
}

class InvalidOptionsError extends Error {
  constructor() {
    super('auth: invalid auth options');
    this.name = 'InvalidOptionsError';
  }
}

/**
 * Creates the token provider for a value of `--auth-token`.
 * @throws Error if the value or a key file is invalid; the log contains the reason
 */
export async function createTokenProvider(options: TokenProviderOptions): Promise<TokenProvider> {
  const { logger } = options;
  try {
    return await create(options);
  } catch (error) {
    logger.warn('failed to create token provider', { error: errorMessage(error) });
    throw error;
  }
}

async function create(options: TokenProviderOptions): Promise<TokenProvider> {
  const { text, simpleTtlSeconds, clock, random, logger } = options;
  const [type = '', ...parts] = text.split(',');
  const settings = parseSettings(parts, text, logger);
  switch (type) {
    case '':
      return noTokens;
    case 'simple':
      logger.warn('simple token is not cryptographically signed');
      return new SimpleTokens({ clock, random, ttlMillis: simpleTtlSeconds * 1000 });
    case 'jwt':
      return createJwt(settings, options);
    default:
      logger.warn('unknown token type', { type });
      throw new InvalidOptionsError();
  }
}

/** Returns how long a token is valid, in ms, for options that {@link createTokenProvider} accepts. */
export function tokenLifetimeMillis(text: string, simpleTtlSeconds: number): number {
  const [type, ...parts] = text.split(',');
  if (type !== 'jwt') return simpleTtlSeconds * 1000;
  return jwtTtlMillis(parseSettings(parts, text, silentLogger));
}

function jwtTtlMillis(settings: ReadonlyMap<string, string>): number {
  const ttl = settings.get('ttl') || undefined;
  return ttl === undefined ? DEFAULT_JWT_TTL_MILLIS : parseGoDuration(ttl) / NANOS_PER_MILLI;
}

/** Parses the options. Each part must have exactly one `=`, and names must be unique. */
function parseSettings(parts: readonly string[], text: string, logger: Logger) {
  const settings = new Map<string, string>();
  for (const part of parts) {
    const [name = '', value, ...rest] = part.split('=');
    if (value === undefined || rest.length > 0 || settings.has(name)) {
      logger.error('invalid token option', { option: text });
      throw new InvalidOptionsError();
    }
    settings.set(name, value);
  }
  return settings;
}

async function createJwt(
  settings: ReadonlyMap<string, string>,
  { clock, logger, readFile }: TokenProviderOptions,
): Promise<TokenProvider> {
  const parsed = await parseJwt(settings, readFile).catch((error: unknown) => {
    logger.error('problem loading JWT options', { error: errorMessage(error) });
    throw new InvalidOptionsError();
  });
  const unknown = [...settings.keys()].filter((name) => !JWT_OPTIONS.has(name));
  if (unknown.length > 0) logger.warn('unknown JWT options', { keys: unknown });
  const { algorithm, publicFile, privateFile, ttlMillis } = parsed;
  const keys = readJwtKeys(algorithm, publicFile, privateFile);
  // The JWT library is loaded only by servers that use it.
  const { JwtTokens } = await import('./jwt-tokens.js');
  return new JwtTokens({ algorithm, keys, ttlMillis, clock, logger });
}

async function parseJwt(
  settings: ReadonlyMap<string, string>,
  readFile: (path: string) => Promise<Buffer>,
) {
  const ttlMillis = jwtTtlMillis(settings);
  const read = async (name: string): Promise<Buffer> => {
    const path = settings.get(name) || undefined;
    return path === undefined ? NO_KEY : readFile(path);
  };
  const publicFile = await read('pub-key');
  const privateFile = await read('priv-key');
  const algorithm = JWT_ALGORITHMS.find(({ name }) => name === settings.get('sign-method'));
  if (algorithm === undefined) throw new Error('auth: invalid auth signature method');
  return { algorithm, publicFile, privateFile, ttlMillis };
}
