/**
 * Checks one request and runs it on the disk.
 *
 * Invariant: a write is durable before its reply. QEMU connects again by itself after the death of
 * a gateway, and NBD cannot tell it that writes are gone. A trim promises no content, so it may be
 * lost.
 */
import { CfsError } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { Extent } from "../backend.ts";
import type { DataBuffer } from "./buffers.ts";
import type { Agreement } from "./negotiation.ts";
import { command, commandFlag, payloadBytesMax } from "./protocol.ts";
import type { Request } from "./replies.ts";

const extentsMax = 4096;
/** A smaller read is cheaper to copy than to send in pieces. */
const loanBytesMin = 64 << 10;
const { fua, noHole, dontFragment, oneExtent, fastZero } = commandFlag;
const rules: Readonly<Record<number, { readonly flags: number; readonly isChange: boolean }>> = {
  [command.read]: { flags: fua | dontFragment, isChange: false },
  [command.write]: { flags: fua, isChange: true },
  [command.flush]: { flags: fua, isChange: false },
  [command.trim]: { flags: fua, isChange: true },
  [command.writeZeroes]: { flags: fua | noHole | fastZero, isChange: true },
  [command.blockStatus]: { flags: fua | oneExtent, isChange: false },
  [command.resize]: { flags: fua, isChange: true },
};

function check({ opened, hasBlockStatus }: Agreement, { type, flags, offsetBytes, lengthBytes }: Request): void {
  const rule = rules[type];
  if (rule === undefined || (flags & ~rule.flags) !== 0 || (type === command.blockStatus && !hasBlockStatus))
    throw new CfsError("INVALID", `command ${type} with flags ${flags} was not negotiated`);
  if (rule.isChange && opened.isReadOnly) throw new CfsError("READ_ONLY", "this export is read-only");
  if (type === command.flush || type === command.resize) return;
  if (lengthBytes === 0 || (type === command.read && lengthBytes > payloadBytesMax))
    throw new CfsError("INVALID", `a request cannot have ${lengthBytes} bytes`);
  if (offsetBytes + lengthBytes <= opened.sizeBytes) return;
  const code = type === command.write || type === command.writeZeroes ? "NO_SPACE" : "INVALID";
  throw new CfsError(code, `${lengthBytes} bytes at ${offsetBytes} are outside of a volume of ${opened.sizeBytes} bytes`);
}

export function runCommand(agreement: Agreement, request: Request): Awaitable<void | Extent[]> {
  check(agreement, request);
  const { opened } = agreement;
  const { disk } = opened;
  const { type, flags, offsetBytes, lengthBytes } = request;
  const buffer = request.buffer as DataBuffer;
  switch (type) {
    case command.read:
      if (disk.lend === undefined || lengthBytes < loanBytesMin) return disk.read(offsetBytes, buffer.data);
      return disk.lend(offsetBytes, lengthBytes).then((loan) => {
        request.loan = loan;
        return loan === null ? disk.read(offsetBytes, buffer.data) : undefined;
      });
    case command.flush:
      return opened.isReadOnly ? undefined : disk.flush();
    case command.blockStatus:
      return disk.extents(offsetBytes, lengthBytes, (flags & oneExtent) === 0 ? extentsMax : 1);
    case command.resize:
      return opened.resize(offsetBytes);
    default: {
      // NO_HOLE asks that later writes need no space. A volume that shares data cannot promise
      // that.
      const changing = type === command.write ? disk.write(offsetBytes, buffer.data) : disk.zero(offsetBytes, lengthBytes);
      if ((flags & fua) === 0 && (type === command.trim || opened.mayLoseWrites)) return changing;
      return changing instanceof Promise ? changing.then(() => disk.flush()) : disk.flush();
    }
  }
}
