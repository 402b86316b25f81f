/**
 * The headers of ONC RPC calls and replies (RFC 5531), with AUTH_NONE, AUTH_SYS and RPCSEC_GSS.
 *
 * A written message begins with a free word for its record mark.
 */
import { XdrError, XdrReader, XdrWriter } from "./xdr-format.ts";

export const programs = { portmap: 100_000, nfs: 100_003, mount: 100_005, nlm: 100_021, nsm: 100_024 } as const;
export const acceptStatus = { success: 0, noProgram: 1, wrongVersion: 2, noProcedure: 3, garbage: 4, systemError: 5 } as const;
export const authSys = 1;
export const authGss = 6;
export const authStatus = { badCredential: 1, noContext: 13, endedContext: 14 } as const;
export const gssStep = { data: 0, begin: 1, goOn: 2, destroy: 3 } as const;
/** What `beginReply` writes. */
export const replyHeadBytes = 28;

export interface Credentials {
  readonly uid: number;
  readonly gid: number;
  readonly groups: readonly number[];
}

/** RFC 2203, section 5. Nothing of it is checked yet. */
export interface GssCredential {
  readonly step: number;
  readonly sequence: number;
  readonly service: number;
  readonly handle: string;
  /** The message up to its verifier. */
  readonly signed: Buffer;
  readonly signature: Buffer;
}

export interface CallHeader {
  readonly xid: number;
  readonly program: number;
  readonly version: number;
  readonly procedure: number;
  /** Of AUTH_SYS. */
  readonly credentials: Credentials | null;
  readonly gss?: GssCredential;
}

const authBytesMax = 400;

/** Returns the header, or the reply that denies the call. Throws if the message is no call. */
export function readCall(reader: XdrReader): CallHeader | XdrWriter {
  const xid = reader.u32();
  if (reader.u32() !== 0) throw new XdrError("the message is not an RPC call");
  // RPC_MISMATCH, with the lowest and the highest version.
  if (reader.u32() !== 2) return denial(xid).u32(0).u32(2).u32(2);
  const program = reader.u32();
  const version = reader.u32();
  const procedure = reader.u32();
  try {
    const flavor = reader.u32();
    const body = reader.bytes(authBytesMax);
    if (flavor === authGss) return { xid, program, version, procedure, credentials: null, gss: readGss(new XdrReader(body), reader) };
    if (flavor > authSys) return authDenial(xid, authStatus.badCredential);
    reader.u32();
    reader.skip(reader.upTo(authBytesMax));
    return { xid, program, version, procedure, credentials: flavor === authSys ? readCredentials(new XdrReader(body)) : null };
  } catch (reason) {
    if (!(reason instanceof XdrError)) throw reason;
    return authDenial(xid, authStatus.badCredential);
  }
}

function readGss(body: XdrReader, message: XdrReader): GssCredential {
  if (body.u32() !== 1) throw new XdrError("only version 1 of RPCSEC_GSS is known");
  const signed = message.passed;
  message.u32();
  const signature = message.bytes(authBytesMax);
  return { step: body.upTo(gssStep.destroy), sequence: body.u32(), service: body.u32(), handle: body.string(), signed, signature };
}

export function readCredentials(reader: XdrReader): Credentials {
  reader.u32();
  reader.skip(reader.upTo(255));
  return { uid: reader.u32(), gid: reader.u32(), groups: reader.words(16) };
}

function denial(xid: number): XdrWriter {
  return new XdrWriter().u32(0).u32(xid).u32(1).u32(1);
}

export function authDenial(xid: number, status: number): XdrWriter {
  return denial(xid).u32(1).u32(status);
}

/** The status comes next. */
export function beginSignedReply(xid: number, signature: string): XdrWriter {
  return new XdrWriter().u32(0).u32(xid).u32(1).u32(0).u32(authGss).string(signature);
}

export function beginReply(xid: number, status: number): XdrWriter {
  return new XdrWriter().u32(0).u32(xid).u32(1).u32(0).u64(0).u32(status);
}

export function beginCall({ xid, program, version, procedure, credentials }: CallHeader): XdrWriter {
  const call = new XdrWriter().u32(0).u32(xid).u32(0).u32(2).u32(program).u32(version).u32(procedure);
  if (credentials === null) return call.u64(0).u64(0);
  const body = new XdrWriter().u32(0).string("cfs").u32(credentials.uid).u32(credentials.gid).words(credentials.groups);
  return call.u32(authSys).string(body.text()).u64(0);
}

/** The status is null if the server denied the call. */
export function readReply(reader: XdrReader): { readonly xid: number; readonly status: number | null } {
  const xid = reader.u32();
  if (reader.u32() !== 1) throw new XdrError("the message is not an RPC reply");
  if (reader.bool()) return { xid, status: null };
  reader.u32();
  reader.bytes(authBytesMax);
  return { xid, status: reader.u32() };
}
