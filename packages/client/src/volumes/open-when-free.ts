/** Commands that use one directory take turns. A gateway keeps the directory. */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Volumes } from "@cfs/volumes";
import { openVolumes } from "./backends.ts";
import type { StoreChoice } from "./backends.ts";
import { isListening } from "./listen.ts";
import { readSettings, socketOf } from "./volume-directory.ts";

const retryMs = 50;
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
