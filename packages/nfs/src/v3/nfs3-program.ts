/** The table of NFSv3 procedures, and what each one returns with an error. */
import type { Awaitable } from "@cfs/vfs";
import type { LockRegistry } from "../locks/lock-registry.ts";
import type { Call, Procedure, Program } from "../rpc/dispatcher.ts";
import { programs } from "../rpc/message-format.ts";
import type { Detail } from "../shares/file-tree.ts";
import type { ShareTable } from "../shares/share-table.ts";
import type { SharedFile } from "../shares/shared-file.ts";
import { statusNumbers } from "../status.ts";
import { writeAfter, writeChange } from "./attributes.ts";
import * as v3 from "./procedures.ts";

type Handler = (file: SharedFile, call: Call, shares: ShareTable) => Awaitable<void>;

/** By number, from 1. The writers describe the first file and the second one after a failure. */
const table: readonly (readonly [name: string, handler: Handler, ...failure: (typeof writeAfter)[]])[] = [
  ["GETATTR", v3.getattr],
  ["SETATTR", v3.setattr, writeChange],
  ["LOOKUP", v3.lookup, writeAfter],
  ["ACCESS", v3.access, writeAfter],
  ["READLINK", v3.readlink, writeAfter],
  ["READ", v3.read, writeAfter],
  ["WRITE", v3.write, writeChange],
  ["CREATE", v3.create, writeChange],
  ["MKDIR", v3.mkdir, writeChange],
  ["SYMLINK", v3.symlink, writeChange],
  ["MKNOD", v3.mknod, writeChange],
  ["REMOVE", v3.remove, writeChange],
  ["RMDIR", v3.rmdir, writeChange],
  ["RENAME", v3.rename, writeChange, writeChange],
  ["LINK", v3.link, writeAfter, writeChange],
  ["READDIR", v3.readdir, writeAfter],
  ["READDIRPLUS", v3.readdirplus, writeAfter],
  ["FSSTAT", v3.fsstat, writeAfter],
  ["FSINFO", v3.fsinfo, writeAfter],
  ["PATHCONF", v3.pathconf, writeAfter],
  ["COMMIT", v3.commit, writeChange],
];

/** These only use names in their directory, and may leave its attributes out. */
const usersOfNames: readonly Handler[] = [v3.lookup, v3.access, v3.create, v3.mkdir, v3.symlink, v3.mknod, v3.remove, v3.rmdir, v3.rename];

function detailFor(handler: Handler): Detail {
  return handler === v3.getattr ? "exact" : usersOfNames.includes(handler) ? "rights" : "usual";
}

/** NLM cannot tell a client that it has lost a lock, so the use of the file fails. */
function fenced(handler: Handler, locks: LockRegistry): Handler {
  if (handler !== v3.read && handler !== v3.write && handler !== v3.setattr) return handler;
  return (file, call, shares) => {
    locks.mustHaveNlmLocks(file, call.peer);
    if (handler !== v3.read) locks.mustAllowChange(file);
    return handler(file, call, shares);
  };
}

export function nfs3Program(shares: ShareTable, locks: LockRegistry): Program {
  const rows = table.map(([name, handler, ...failure]) => ({ name, handler: fenced(handler, locks), detail: detailFor(handler), failure }));
  const procedures = rows.map(({ name, handler, detail, failure }): Procedure => ({
    name,
    mustRunOnce: failure.includes(writeChange) && name !== "WRITE" && name !== "COMMIT",
    run(call) {
      const { reply } = call;
      const { mark } = reply;
      const { epoch } = shares;
      let file: SharedFile | undefined;
      const fail = (reason: unknown): string => {
        const found = shares.statusOf(reason, epoch);
        const status = found === "WRONGSEC" ? "ACCES" : found;
        reply.rewind(mark).u32(statusNumbers[status]);
        failure.forEach((describe, index) => describe(reply, index === 0 ? file : undefined));
        return status;
      };
      try {
        reply.u32(statusNumbers.OK);
        const handle = call.args.string(v3.handleBytesMax);
        const isForMounts = handler === v3.getattr || handler === v3.fsinfo;
        const opened = shares.open(handle, isForMounts ? shares.exempt(handle, call, "top") : call, detail);
        const running =
          opened instanceof Promise ? opened.then((late) => handler((file = late), call, shares)) : handler((file = opened), call, shares);
        return running instanceof Promise ? running.then(() => "OK", fail) : "OK";
      } catch (reason) {
        return fail(reason);
      }
    },
  }));
  return {
    name: "nfs3",
    number: programs.nfs,
    version: 3,
    allowsUdp: false,
    procedures: Object.fromEntries(procedures.map((one, index) => [index + 1, one])),
  };
}
