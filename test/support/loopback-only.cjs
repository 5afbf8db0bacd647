/** With `--require`, this ends a process that tries to reach any host but this one. */
const { Socket } = require('node:net');

const { connect } = Socket.prototype;
Socket.prototype.connect = function (...args) {
  const [first, second] = args.flat();
  const host = (typeof first === 'object' ? first.host : second) ?? 'localhost';
  if (typeof host !== 'string' || /^(127(\.\d+){3}|::1|localhost)$/.test(host)) {
    return Reflect.apply(connect, this, args);
  }
  console.error(`a test tried to reach ${host}`);
  process.exit(99);
};
