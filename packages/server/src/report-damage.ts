/**
 * A server of a cluster that cannot start on its damaged drives tells the others before it ends.
 * Unsure voters would wait five minutes for it otherwise (docs/adr/0133-unsure-voters.md).
 *
 * It may not know where the others are, but they try its address each second. So it listens for a
 * moment, and refuses their streams with the reason. Whoever has heard that passes it on.
 */
import { adminService } from "@cfs/api";
import type { AdminService } from "@cfs/api";
import { damageRefusal } from "@cfs/cluster";
import { CfsError, pause, waitAtMost } from "@cfs/core";
import type { OpenDrives } from "@cfs/drives";
import { firstGroup } from "@cfs/engine";
import { KvState } from "@cfs/namespace";
import type { Admission } from "@cfs/native";
import { readStateHead, stateSpace } from "@cfs/replication";
import { RpcServer, serveUnary } from "@cfs/rpc";
import type { Address } from "@cfs/rpc";
import type { NodeParts } from "./node-parts.ts";
import { onlyNodes } from "./trust/only-nodes.ts";
import { SecretsFiles } from "./trust/secrets-files.ts";

export interface DamageParts extends Pick<NodeParts, "clock" | "keys" | "logger"> {
  readonly drives: OpenDrives;
  readonly admission: Admission | undefined;
}

/** Undefined if it is the state that cannot be opened. */
type Store = NodeParts["store"] | undefined;

/** Servers that boot later hear it from the next attempt of a service manager, or wait. */
const listenMs = 30_000;
/** After the first one, the others that run come within this time. */
const lingerMs = 1_500;

/** Null if the state does not say. */
function nodeCountIn(store: Store): number | null {
  try {
    const map = store && new KvState(stateSpace(store, firstGroup, readStateHead(store, firstGroup).generation)).superblock();
    return map?.nodes.filter(({ state }) => state !== "removed").length ?? null;
  } catch (reason) {
    if (reason instanceof CfsError) return null;
    throw reason;
  }
}

async function tellOthers(parts: DamageParts, listen: Address, cause: CfsError, store: Store): Promise<void> {
  const { clock, drives, logger } = parts;
  const secrets = await new SecretsFiles({ ...parts, paths: () => drives.list.map(({ path }) => path) }).read(drives);
  const nodeCount = nodeCountIn(store);
  // Of fewer than three servers only one votes.
  if (drives.node === 1 && nodeCount !== null && nodeCount < 3) return;
  const mayBeAlone = drives.node === 1 && nodeCount === null && secrets === null;
  if (!mayBeAlone) logger.error("telling the other servers that this one cannot start", { reason: cause.message });
  const [heard, away] = [Promise.withResolvers<void>(), new CfsError("UNREACHABLE", damageRefusal(drives.node).text)];
  const refuse = (): Promise<never> => Promise.reject(away);
  const calls = Object.fromEntries(Object.keys(adminService).map((name) => [name, refuse])) as Record<keyof AdminService, () => never>;
  const security = onlyNodes(secrets, { isOpen: (path) => path.includes(".Raft/"), closed: away });
  const rpc = await RpcServer.listen({ clock, security, admission: parts.admission }, listen, {
    routes: serveUnary({ clock }, adminService, calls),
    onConnection: (connection) => void connection.close().catch(() => undefined),
    misdirected: (_dialled, service) => {
      if (service !== "Raft") return away;
      heard.resolve();
      return damageRefusal(drives.node);
    },
  });
  await waitAtMost(
    clock,
    mayBeAlone ? 2 * lingerMs : listenMs,
    heard.promise.then(() => pause(clock, lingerMs)),
  );
  await rpc.close();
}

export class DamageReport {
  readonly #parts: DamageParts;
  readonly #listen: Address;

  constructor(parts: DamageParts, listen: Address) {
    this.#parts = parts;
    this.#listen = listen;
  }

  /** Gives the result of a step of the start, and reports the damage that the step finds. */
  async of<Result>(step: Promise<Result>, store?: Store): Promise<Result> {
    try {
      return await step;
    } catch (cause) {
      if (cause instanceof CfsError && cause.code === "CORRUPT")
        await tellOthers(this.#parts, this.#listen, cause, store).catch((reason: unknown) => {
          this.#parts.logger.warn("reporting the damage to the other servers failed", { reason: CfsError.from(reason).message });
        });
      throw cause;
    }
  }
}
