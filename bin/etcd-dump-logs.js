#!/usr/bin/env node
try {
  require('../dist/cli/start.cjs').start('etcd-dump-logs');
} catch (error) {
  require('./not-built.js')(error);
}
