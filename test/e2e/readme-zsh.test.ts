import { describe } from 'vitest';
import { isInstalled, testReadmeIn } from './readme-commands.js';

describe.runIf(await isInstalled('zsh'))('the README in zsh', () => testReadmeIn('zsh'));
