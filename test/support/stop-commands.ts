/**
 * Tells the commands that run in this process of a SIGTERM. The process itself goes on, even if no
 * command listens and it has temporary files, whose clean-up would otherwise end it.
 */
export function stopCommands(): void {
  process.once('SIGTERM', () => {});
  process.emit('SIGTERM', 'SIGTERM');
}
