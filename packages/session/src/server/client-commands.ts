/** What a command must be, so that a server takes it from a client. */
import { CfsError } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";

/** What a client may send: everything else is the server's own. */
const clientCommands: ReadonlySet<string> = new Set([
  "makeNode",
  "link",
  "unlink",
  "rename",
  "setAttributes",
  "setXattr",
  "setFlags",
  "write",
  "allocate",
  "copyRange",
  "reap",
]);

export function mustBeOfClient({ type }: ClientCommand): void {
  if (!clientCommands.has(type)) throw new CfsError("NOT_PERMITTED", `a client may not send ${type}`);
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
