#!/usr/bin/env node
try {
  require('../dist/cli/start.cjs').start('etcdctl');
} catch (error) {
  require('./not-built.js')(error);
}
