#!/usr/bin/env node
try {
  require('../dist/cli/start.cjs').start('etcd-dump-db');
} catch (error) {
  require('./not-built.js')(error);
}
