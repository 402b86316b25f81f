/** What `cfs mount` asks its server before the kernel knows of a mount. */
import { setTimeout as delay } from "node:timers/promises";
import { adminService } from "@cfs/api";
import { OwnCertificate } from "@cfs/client";
import { CfsError, silentLogger, SteadyClock, systemClock } from "@cfs/core";
import { localConnectName, UnaryClient } from "@cfs/rpc";
import type { ServerAddress } from "@cfs/rpc";

const connectTimeoutMs = 5_000;
/** A server holds a call for up to 6 s while its cluster has no coordinator. */
const callTimeoutMs = 15_000;
/** A busy cluster needs some seconds for a fail-over, or to give shards to a new server. */
const patienceMs = 10_000;
const retryMs = 200;
/** Then the next server is asked too. */
const headStartMs = 1_000;

/**
 * The paths of the server's drives if it runs on this machine, otherwise none. Fails at once when
 * no server listens, and with UNREACHABLE when its cluster does not begin to serve within 10 s.
 */
export async function localDrivesOf(server: ServerAddress, home: string): Promise<string[]> {
  using clock = new SteadyClock(systemClock());
  const certificate = await OwnCertificate.open({ clock, logger: silentLogger }, home, server, { timeoutMs: connectTimeoutMs });
  // A tenant may not ask for the drives, and a role mounts nothing.
  if (certificate?.isConfined === true) return [];
  const parts = { clock, security: certificate?.security ?? null };
  for (const endMs = clock.monotonicMs() + patienceMs; ; await delay(retryMs)) {
    await using client = await UnaryClient.openAny(parts, certificate?.cluster ?? server, { timeoutMs: connectTimeoutMs, headStartMs });
    try {
      const { drives } = await client.call(adminService.driveList, {}, { timeoutMs: callTimeoutMs });
      if (localConnectName(server) === null) return [];
      const { nodes } = await client.call(adminService.nodeList, {}, { timeoutMs: callTimeoutMs });
      const self = nodes.find(({ isSelf }) => isSelf)?.number;
      return drives.filter(({ node, path }) => node === (self ?? node) && path !== "").map(({ path }) => path);
    } catch (reason) {
      if (CfsError.from(reason).code !== "UNREACHABLE" || clock.monotonicMs() >= endMs) throw reason;
    }
  }
}
