/** The file "held-PORT" of the state directory: a time of held-until.ts, in 16 digits. */
import { closeSync, constants, existsSync, openSync, writeSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { dirname } from "node:path";
import { syncPath } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { HeldRecord } from "../locks/held-until.ts";

const digits = 16;

/** The first lock makes the file, so a gateway can start on a full disk. */
export async function openHeldRecord(owner: AsyncDisposableStack, logger: Logger, path: string): Promise<HeldRecord> {
  const text = existsSync(path) ? await readFile(path, "latin1") : null;
  const warn = (reason: unknown): void => logger.warn("clients can lose their locks at the next start", { path, reason: String(reason) });
  let descriptor: number | null = null;
  let [isSyncing, isNew] = [false, text === null];
  const sync = async (): Promise<void> => {
    await syncPath(path);
    if (isNew) await syncPath(dirname(path));
    isNew = false;
  };
  owner.defer(() => (descriptor === null ? undefined : closeSync(descriptor)));
  return {
    // A damaged time vouches for nothing.
    earlierMs: text === null ? null : /^\d{16}$/.test(text) ? Number(text) : 0,
    write(untilMs) {
      try {
        // A slow sync must not delay it: the page cache outlives a crash of the gateway.
        descriptor ??= openSync(path, constants.O_WRONLY | constants.O_CREAT, 0o600);
        writeSync(descriptor, String(untilMs).padStart(digits, "0"), 0);
      } catch (reason) {
        return warn(reason);
      }
      if (isSyncing) return;
      isSyncing = true;
      void sync()
        .catch(warn)
        .finally(() => (isSyncing = false));
    },
    sync: () => sync().catch(warn),
  };
}
