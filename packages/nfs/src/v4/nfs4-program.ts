/** The COMPOUND procedure of NFSv4.1 and 4.2: it runs operations in their order until one fails. */
import type { Clock } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { CallCounts } from "../call-counts.ts";
import type { Call, Program } from "../rpc/dispatcher.ts";
import { programs } from "../rpc/message-format.ts";
import { XdrError } from "../rpc/xdr-format.ts";
import { refusal, statusNumbers } from "../status.ts";
import type { Status } from "../status.ts";
import { Compound } from "./compound.ts";
import type { Nfs4Parts } from "./compound.ts";
import * as files from "./file-operations.ts";
import * as layouts from "./layout-operations.ts";
import * as names from "./name-operations.ts";
import * as ranges from "./range-operations.ts";
import * as security from "./security-operations.ts";
import * as sessions from "./session-operations.ts";
import * as xattrs from "./xattr-operations.ts";

type Parts = Nfs4Parts & { readonly counts: CallCounts; readonly clock: Clock };
/**
 * An operation writes what follows its status. "alone": it needs no session if it is the only one.
 */
type Operation = readonly [name: string, run: (compound: Compound) => Awaitable<Status | void>, place?: "alone"];

const operations: Readonly<Record<number, Operation>> = {
  3: ["ACCESS", names.access],
  4: ["CLOSE", files.close],
  5: ["COMMIT", files.commit],
  6: ["CREATE", names.create],
  9: ["GETATTR", names.getAttributes],
  10: ["GETFH", names.getHandle],
  11: ["LINK", names.link],
  12: ["LOCK", files.lock],
  13: ["LOCKT", files.testLock],
  14: ["LOCKU", files.unlock],
  15: ["LOOKUP", names.lookup],
  16: ["LOOKUPP", names.lookupParent],
  17: ["NVERIFY", (compound) => names.verify(compound, false)],
  18: ["OPEN", files.open],
  21: ["OPEN_DOWNGRADE", files.downgrade],
  22: ["PUTFH", names.putHandle],
  23: ["PUTPUBFH", names.putRoot],
  24: ["PUTROOTFH", names.putRoot],
  25: ["READ", files.read],
  26: ["READDIR", names.readDirectory],
  27: ["READLINK", names.readLink],
  28: ["REMOVE", names.remove],
  29: ["RENAME", names.rename],
  31: ["RESTOREFH", names.restoreHandle],
  32: ["SAVEFH", names.saveHandle],
  33: ["SECINFO", security.securityOfName],
  34: ["SETATTR", files.setAttributes],
  37: ["VERIFY", (compound) => names.verify(compound, true)],
  38: ["WRITE", files.write],
  40: ["BACKCHANNEL_CTL", sessions.controlBackChannel],
  41: ["BIND_CONN_TO_SESSION", sessions.bindConnection, "alone"],
  42: ["EXCHANGE_ID", sessions.exchangeId, "alone"],
  43: ["CREATE_SESSION", sessions.createSession, "alone"],
  44: ["DESTROY_SESSION", sessions.destroySession, "alone"],
  45: ["FREE_STATEID", files.freeState],
  47: ["GETDEVICEINFO", layouts.describeDevice],
  49: ["LAYOUTCOMMIT", layouts.commit],
  50: ["LAYOUTGET", layouts.get],
  51: ["LAYOUTRETURN", layouts.giveBack],
  52: ["SECINFO_NO_NAME", security.securityOfHandle],
  53: ["SEQUENCE", sessions.sequence],
  55: ["TEST_STATEID", files.testStates],
  57: ["DESTROY_CLIENTID", sessions.destroyClient, "alone"],
  58: ["RECLAIM_COMPLETE", sessions.reclaimComplete],
  59: ["ALLOCATE", ranges.allocate],
  62: ["DEALLOCATE", ranges.deallocate],
  64: ["LAYOUTERROR", layouts.reportErrors],
  69: ["SEEK", ranges.seek],
  71: ["CLONE", ranges.clone],
  72: ["GETXATTR", xattrs.get],
  73: ["SETXATTR", xattrs.set],
  74: ["LISTXATTRS", xattrs.list],
  75: ["REMOVEXATTR", xattrs.remove],
};
const unsupported: Operation = ["OTHER", () => "NOTSUPP"];

export function nfs4Program(parts: Parts): Program {
  return {
    name: "nfs4",
    number: programs.nfs,
    version: 4,
    allowsUdp: false,
    procedures: { 1: { name: "COMPOUND", run: (call) => runCompound(parts, call) } },
  };
}

async function runCompound(parts: Parts, call: Call): Promise<Status> {
  const { args, reply } = call;
  const compound = new Compound(parts, call);
  const { mark } = reply;
  const countMark = reply.u32(0).string(args.string(1024)).mark;
  const minorVersion = (compound.minorVersion = args.u32());
  if (minorVersion === 0) parts.logger.warn("a client asked for NFS 4.0; it must use version 4.2, 4.1 or 3", { client: call.peer.address });
  let status: Status = minorVersion === 1 || minorVersion === 2 ? "OK" : "MINOR_VERS_MISMATCH";
  compound.operationCount = args.u32();
  reply.u32(0);
  try {
    for (let index = 0; index < compound.operationCount && status === "OK" && compound.repeated === null; index++) {
      status = await runOperation(parts, compound, index);
      reply.patch(countMark, index + 1);
    }
    reply.patch(mark, statusNumbers[status]);
    if (compound.repeated !== null) reply.rewind(mark).fixed(compound.repeated);
    else if (compound.slot !== null && compound.mustKeepReply) compound.slot.reply = reply.text(mark);
    return status;
  } finally {
    if (compound.slot !== null) {
      compound.slot.isBusy = false;
      compound.client.silentSeconds = 0;
    }
  }
}

async function runOperation({ shares, counts, clock }: Parts, compound: Compound, index: number): Promise<Status> {
  const { args, reply } = compound;
  const number = args.u32();
  if (number < 3 || number > (compound.minorVersion === 1 ? 58 : 75)) {
    reply.u32(statusNumbers.OP_ILLEGAL).u32(statusNumbers.OP_ILLEGAL);
    return "OP_ILLEGAL";
  }
  const operation = operations[number] ?? unsupported;
  const [name, run] = operation;
  const { mark } = reply.u32(number).u32(0);
  const { epoch } = shares;
  const beganMs = clock.monotonicMs();
  let status: Status;
  try {
    checkPlace(compound, operation, index);
    status = (await run(compound)) ?? "OK";
    if (compound.session !== null) sessions.checkReplySize(compound.session, compound.mustKeepReply, reply.lengthBytes);
  } catch (reason) {
    status = reason instanceof XdrError ? "BADXDR" : shares.statusOf(reason, epoch);
    reply.rewind(mark);
    if (name === "SETATTR") reply.words([]);
  }
  reply.patch(mark - 4, statusNumbers[status]);
  counts.add("nfs4", name, status, clock.monotonicMs() - beganMs);
  return status;
}

function checkPlace(compound: Compound, [name, , place]: Operation, index: number): void {
  if (name === "SEQUENCE") {
    if (index > 0) throw refusal("SEQUENCE_POS");
  } else if (index > 0) {
    if (compound.slot === null) throw refusal("RETRY_UNCACHED_REP");
  } else if (place !== "alone") throw refusal("OP_NOT_IN_SESSION");
  else if (compound.operationCount > 1) throw refusal("NOT_ONLY_OP");
}
