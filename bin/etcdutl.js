#!/usr/bin/env node
try {
  require('../dist/cli/start.cjs').start('etcdutl');
} catch (error) {
  require('./not-built.js')(error);
}
