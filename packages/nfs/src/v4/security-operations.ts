/** SECINFO and SECINFO_NO_NAME say which flavours a file takes (RFC 8881, section 2.6). */
import { flavors, isWeaker } from "../kerberos/flavors.ts";
import { authGss, authSys } from "../rpc/message-format.ts";
import { Share } from "../shares/share.ts";
import type { Compound } from "./compound.ts";
import { lookup, lookupParent } from "./name-operations.ts";
import { PseudoDirectory } from "./pseudo-directory.ts";

/** 1.2.840.113554.1.2.2 */
const kerberosOid = Buffer.from("2a864886f712010202", "hex").toString("latin1");

export async function securityOfName(compound: Compound): Promise<void> {
  const directory = compound.node();
  if (directory instanceof PseudoDirectory) {
    const child = directory.child(compound.readName());
    return writeFlavors(compound, child instanceof Share ? child : null);
  }
  // A share has one list. A caller that is too weak for it must not learn which names exist.
  if (isWeaker(compound.call.principal, directory.share.sec)) compound.readName();
  else await lookup(compound);
  writeFlavors(compound, directory.share);
}

export async function securityOfHandle(compound: Compound): Promise<void> {
  compound.node();
  if (compound.args.bool()) await lookupParent(compound);
  writeFlavors(compound, compound.node().share);
}

/** It drops the current file, whose flavour nobody has checked. */
function writeFlavors(compound: Compound, share: Share | null): void {
  const { reply, parts, call } = compound;
  if (share?.allows(call) === false) parts.shares.refuse([share], call.peer);
  const offered = parts.shares.flavorsOf(share);
  reply.u32(offered.length);
  for (const flavor of offered) {
    if (flavor === "sys") reply.u32(authSys);
    else reply.u32(authGss).string(kerberosOid).u32(0).u32(flavors.indexOf(flavor));
  }
  compound.current = null;
}
