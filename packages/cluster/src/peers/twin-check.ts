/**
 * A server must not start on a copy of the drives of a server that runs. Both would vote under one
 * number, and each would get only a part of the fragments of that number.
 *
 * This check catches the mistake while the original answers. It is no fence.
 */
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { NodeRecord } from "@cfs/namespace";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { ClientSecurity } from "@cfs/rpc";

export interface TwinCheckParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly security: ClientSecurity;
}

const timeoutMs = 2_000;

/** Takes the record of this node. Call it before this node listens. */
export async function mustHaveNoTwin({ clock, logger, security }: TwinCheckParts, { id, number, address }: NodeRecord): Promise<void> {
  let shownName = "";
  const check: ClientSecurity["check"] = (chain) => {
    security.check(chain);
    shownName = chain[0]?.subjectAltName ?? "";
  };
  try {
    await (await UnaryClient.open({ clock, security: { ...security, check } }, addressOf(address), { timeoutMs })).close();
  } catch (reason) {
    logger.debug("no server answers at the last address of this one", { address, reason: CfsError.from(reason).message });
  }
  if (!shownName.includes(`/node/${id}`)) return;
  throw new CfsError("BUSY", `server ${number} runs already at ${address}, and these drives are a copy of its drives`, {
    details: { next: "a further server needs empty drives: cfs setup join --help, or cfs server join --help" },
  });
}
