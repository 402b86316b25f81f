/** What a message of a mount costs, and whether it frees something that others may wait for. */
import { packedBytesOf, streamBytesMax } from "../format/allotment-format.ts";
import type { ClientMessage, Request } from "../format/session-format.ts";
import { operationLoadBytes } from "./rate-scheduler.ts";
import type { Job } from "./rate-scheduler.ts";

export type FrameCost = Omit<Job, "begin">;

/** A request can name any length, and the server rejects the long ones. */
const lengthBytesMax = 4 << 20;
/** A usual segment. Only `packed` tells how much more that of a stream has. */
const storeLoadBytes = 2 << 20;
const free: FrameCost = { bytes: 0, operations: 0, loadBytes: 0, isTimed: false };
const oneOperation: FrameCost = { ...free, operations: 1 };

function transfer(bytes: number): FrameCost {
  return { bytes, operations: 1, loadBytes: bytes + operationLoadBytes, isTimed: true };
}

function costOfRequest(request: Request): FrameCost {
  switch (request.kind) {
    case "view":
      return costOfRequest(request.request);
    case "firstPages":
      return { ...free, operations: Math.max(1, request.parents.length) };
    case "blockNames":
      return { ...free, operations: Math.max(1, request.files.length) };
    case "read":
      return transfer(Math.min(request.lengthBytes, lengthBytesMax));
    // A direct write pays before its bytes go to the nodes.
    case "allot":
      return { ...free, bytes: Math.min(request.lengthBytes, lengthBytesMax) };
    case "store":
      return { ...free, loadBytes: storeLoadBytes };
    default:
      return oneOperation;
  }
}

/** The bytes of a `packed` message are left out: its allotment has paid for them. */
export function costOf(message: ClientMessage, payloadBytes: number): FrameCost {
  if (message.type === "command") return transfer(payloadBytes);
  if (message.type === "request") return costOfRequest(message.request);
  if (message.type !== "packed") return free;
  const segmentBytes = packedBytesOf(message.members);
  const restBytes = Math.max(0, Math.min(segmentBytes, streamBytesMax) - storeLoadBytes);
  return { bytes: 0, operations: message.members.length, loadBytes: restBytes + operationLoadBytes, isTimed: true };
}

/** The answer to a recall, a question, a flush, the stop of a server, or a new epoch. */
export function isAnswer(message: ClientMessage): boolean {
  if (message.type === "request")
    return message.request.kind === "releaseRange" || (message.request.kind === "lock" && message.request.lock.action === "giveBack");
  return (
    message.type === "release" ||
    message.type === "writer" ||
    message.type === "flushed" ||
    message.type === "settled" ||
    message.type === "claim"
  );
}

export function isUnlock(message: ClientMessage): boolean {
  if (message.type === "request") return message.request.kind === "lock" && message.request.lock.action === "unlock";
  return message.type === "redone";
}
