/** Waits for a back end. Commands that use one directory take turns, and a gateway keeps it. */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { isListening } from "@cfs/rpc";
import type { Volumes } from "../volumes.ts";
import { openVolumes, withoutServer } from "./backends.ts";
import type { StoreChoice } from "./backends.ts";
import { readSettings, socketOf } from "./volume-directory.ts";

const retryMs = 50;
const startPatienceMs = 60_000;
const silentAttempts = 40;

/** Returns an error instead of the volumes if a gateway has the directory. */
export async function openWhenFree(
  stack: AsyncDisposableStack,
  logger: Logger,
  store: StoreChoice,
  signal: AbortSignal,
): Promise<Volumes | CfsError> {
  if (!("directory" in store)) return openVolumes(stack, logger, store);
  const { directory } = store;
  for (let attempt = 0; ; attempt++) {
    readSettings(store);
    if (await isListening(socketOf(directory, "api").path))
      return new CfsError("BUSY", `another gateway serves ${directory}`, { details: { next: "use that gateway, or stop it" } });
    await using opening = new AsyncDisposableStack();
    try {
      const volumes = await openVolumes(opening, logger, store);
      stack.use(opening.move());
      return volumes;
    } catch (reason) {
      if (CfsError.from(reason).code !== "AGAIN") throw reason;
    }
    if (attempt === silentAttempts) logger.warn("waiting for another cfs command that uses the directory", { directory });
    await delay(retryMs, undefined, { signal });
  }
}

/** A gateway often starts at the same time as its cluster or its S3 server. */
export async function openPatiently(
  stack: AsyncDisposableStack,
  logger: Logger,
  store: StoreChoice,
  signal: AbortSignal,
): Promise<Volumes> {
  const endMs = performance.now() + startPatienceMs;
  for (;;) {
    await using opening = new AsyncDisposableStack();
    try {
      const volumes = await openWhenFree(opening, logger, store, signal);
      if (volumes instanceof Error) throw volumes;
      stack.use(opening.move());
      return volumes;
    } catch (reason) {
      const { code, message } = CfsError.from(reason);
      if (!["UNREACHABLE", "AGAIN", "TIMED_OUT"].includes(code) || performance.now() > endMs) throw reason;
      const next = "server" in store ? withoutServer : "check the S3 server";
      logger.warn("the gateway cannot reach its volumes, and tries again for a minute", { reason: message, next });
    }
    await delay(2_000, undefined, { signal });
  }
}
