#!/usr/bin/env node
try {
  require('../dist/cli/start.cjs').start('etcdkit');
} catch (error) {
  require('./not-built.js')(error);
}
