/**
 * Clients can cause log lines at will. This logger writes each message at most 10 times a minute.
 */
import type { Clock, LogFields, Logger } from "./ports.ts";

export function sparingLogger(logger: Logger, clock: Clock): Logger {
  const windows = new Map<string, { readonly beganMs: number; count: number }>();
  const spared = (level: keyof Logger) => (message: string, fields?: LogFields) => {
    const nowMs = clock.monotonicMs();
    let window = windows.get(message);
    if (window === undefined || nowMs - window.beganMs > 60_000) windows.set(message, (window = { beganMs: nowMs, count: 0 }));
    if (++window.count <= 10) logger[level](message, fields);
  };
  return { debug: (message, fields) => logger.debug(message, fields), info: spared("info"), warn: spared("warn"), error: spared("error") };
}
