import * as fc from 'fast-check';
import { SEED } from './scale.js';

fc.configureGlobal({ seed: SEED });
