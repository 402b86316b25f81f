/** What a command must be, so that a server takes it from a client. */
import { CfsError } from "@cfs/core";
import { clientCommandTypes, makesDraftOfFile } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";

export function mustBeOfClient({ type }: ClientCommand): void {
  if (!clientCommandTypes.has(type)) throw new CfsError("NOT_PERMITTED", `a client may not send ${type}`);
}

/** A mount of an earlier release does not refuse this by itself. Its session goes on. */
export function refusalOfDraftName(command: ClientCommand): CfsError | null {
  if (command.type !== "rename" || !makesDraftOfFile(command)) return null;
  return new CfsError("NOT_PERMITTED", "rename: only unfinished work of cfs can have the name of a draft");
}

export function mustFitPayload(seq: number, command: ClientCommand, payload: Uint8Array | null): void {
  const wantsPayload = command.type === "write" && command.source.kind === "payload";
  if (
    wantsPayload !== (payload !== null) ||
    (command.type === "write" && (command.source.kind === "extents" || (payload && payload.length !== command.lengthBytes)))
  ) {
    throw new CfsError("INVALID", `command ${seq}: the payload does not fit the command`);
  }
}
