/**
 * The error of a call begins with its method, once for each server that has passed it on:
 * "IndexQuery at HOST:PORT: ". That helps in a log. People get only the server that has failed.
 */
export function withoutCallNames(message: string): string {
  return message.replace(/^(?:[A-Z][A-Za-z]+ at (\S+:\d+): )+/, "server $1: ");
}
