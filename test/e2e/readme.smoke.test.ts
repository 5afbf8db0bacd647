import { describe } from 'vitest';
import { isInstalled, testReadmeIn } from './readme-commands.js';

describe.runIf(await isInstalled('bash'))('the README in bash', () => testReadmeIn('bash'));
