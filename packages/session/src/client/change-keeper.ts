/**
 * Says whose the changes of a session are, in its kept memory and when a server refuses them.
 *
 * Invariant: refused changes are set aside before their records and payloads are freed.
 */
import type { ClientId } from "@cfs/core";
import type { RefusedChange } from "@cfs/vfs";
import { sessionVersion } from "../format/session-format.ts";
import type { Welcome } from "./connections.ts";
import { fates } from "./kept-changes.ts";
import type { KeptOwner } from "./kept-header.ts";
import type { SessionClientOptions, SessionClientParts } from "./session-parts.ts";
import { commandIn } from "./unsettled-commands.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

/** In the order in which they take effect. Plain ones may replace late ones, so they come first. */
export function changesOf(commands: readonly UnsettledCommand[]): RefusedChange[] {
  return commands
    .filter(({ fate }) => fate !== fates.replaced)
    .toSorted((one, other) => one.fate - other.fate)
    .map(({ frame, basis }) => ({ command: commandIn(frame), basis, payload: frame.payload }));
}

export class ChangeKeeper {
  readonly #parts: SessionClientParts;
  readonly #options: SessionClientOptions;
  #owner: KeptOwner | null;

  constructor(parts: SessionClientParts, options: SessionClientOptions) {
    this.#parts = parts;
    this.#options = options;
    this.#owner = parts.kept?.owner ?? null;
  }

  /** Returns the name of a new session. What was kept of the one before is void. */
  begin(): ClientId {
    const clientId = this.#parts.newClientId();
    const { server, mountpoint, isRepeatable } = this.#options;
    this.#parts.kept?.begin({ clientId, server, mountpoint, sessionVersion, isRepeatable });
    return clientId;
  }

  /** A replay may have more rights than the client whose changes it brings. */
  welcomed({ clusterId, top }: Welcome): void {
    const { rights: { tenantId = "", ids = null } = {}, isReplay = false } = this.#options;
    if (isReplay && this.#owner !== null) return;
    this.#owner = { clusterId, tenantId, ids, ...(top !== undefined && { root: top.root }) };
    if (!isReplay) this.#parts.kept?.nameOwner(this.#owner);
  }

  /** `hasSessionEnded`: no program can learn any more which of its changes are missing. */
  setAside(changes: readonly RefusedChange[], reason: string, hasSessionEnded: boolean): void {
    const { server, mountpoint, isRepeatable = false } = this.#options;
    if (!isRepeatable) this.#parts.onRefused?.({ server, mountpoint, owner: this.#owner, changes, reason, hasSessionEnded });
  }
}
