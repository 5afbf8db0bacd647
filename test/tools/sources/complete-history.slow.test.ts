import { startEtcd } from '../../support/start-etcd.js';
import { testCompleteHistory } from './complete-history.js';

testCompleteHistory(() => startEtcd());
