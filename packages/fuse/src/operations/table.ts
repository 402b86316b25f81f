/** The operations by their opcode. */
import type { Operation } from "../context.ts";
import { opcode } from "../protocol.ts";
import { attributeOperations } from "./attributes.ts";
import { directoryOperations } from "./directories.ts";
import { fileOperations } from "./files.ts";
import { ioctlOperations } from "./ioctl.ts";
import { lockOperations } from "./locks.ts";
import { namespaceOperations } from "./namespace.ts";

export const operations: readonly (Operation | undefined)[] = Array.from({ length: 64 }, (_, code) => {
  const content = fileOperations[code] ?? lockOperations[code] ?? ioctlOperations[code];
  return namespaceOperations[code] ?? attributeOperations[code] ?? directoryOperations[code] ?? content;
});

/** What goes on in a mount that was shut down. */
export const givesBack: ReadonlySet<number> = new Set([opcode.forget, opcode.batchForget, opcode.release, opcode.releasedir]);
