// The name under which others see this program's locks.
import { basename, isAbsolute } from 'node:path';

// The agent keeps only 64 bytes. This just keeps the line short.
const MAX_SENT = 1024;

// This is read at import, because programs shift process.argv. process.title is no source: it often has arguments.
const script = scriptName();

function scriptName(): string {
  const [runtime, path = ''] = process.argv;
  // With code on the command line, there is no script, and the first argument is in its place.
  const isInline = process.execArgv.some((flag) => /^(-e|-p|-pe|--eval|--print)(=|$)/.test(flag));
  return !isInline && runtime === process.execPath && isAbsolute(path) ? basename(path) : 'node';
}

/** Returns the given name, else OTEL_SERVICE_NAME, else the name of the script. */
export function programName(given: string | undefined): string {
  return (given ?? (process.env.OTEL_SERVICE_NAME || script)).slice(0, MAX_SENT);
}
