import { startEtcd } from '../../../src/testing.js';
import { testCompleteHistory } from './complete-history.js';

testCompleteHistory(() => startEtcd({ flags: ['--bcrypt-cost=4'] }));
