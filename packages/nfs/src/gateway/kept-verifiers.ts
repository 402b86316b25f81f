/**
 * Keeps the write verifiers of the shares over an orderly restart, so clients send nothing again.
 *
 * Invariant: the file names a verifier only while all writes that got it are durable. A stop writes
 * it after the last sync. A start removes it durably before the first call.
 */
import { existsSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { syncPath } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Share } from "../shares/share.ts";
import { writeWhole } from "./gateway-state.ts";

/** The owner closes the server before, and the trees afterwards. */
export async function keepVerifiers(owner: AsyncDisposableStack, logger: Logger, path: string, shares: readonly Share[]): Promise<void> {
  if (existsSync(path)) {
    const lines = (await readFile(path, "latin1")).split("\n");
    await rm(path);
    await syncPath(dirname(path));
    for (const share of shares) {
      const [, verifier = ""] = lines.find((line) => line.startsWith(`${keyOf(share)} `))?.split(" ") ?? [];
      if (/^[0-9a-f]{16}$/.test(verifier)) share.resumeVerifier(Buffer.from(verifier, "hex").toString("latin1"));
    }
  }
  owner.defer(() =>
    save(path, shares).catch((reason: unknown) =>
      logger.warn("clients will send their uncommitted writes again after the next start", { reason: String(reason) }),
    ),
  );
}

async function save(path: string, shares: readonly Share[]): Promise<void> {
  await Promise.all(shares.map(async ({ tree }) => tree.syncWrites()));
  await writeWhole(path, shares.map((share) => `${keyOf(share)} ${hexOf(share.writeVerifier)}\n`).join(""));
}

/** A tree that has ended with its gateway has another handle afterwards. */
function keyOf(share: Share): string {
  return hexOf(share.handleOf(share.root));
}

function hexOf(text: string): string {
  return Buffer.from(text, "latin1").toString("hex");
}
