/** The operations of NFSv4.2 on ranges of files: holes, reserved space and clones (RFC 7862). */
import { seekData, seekHole } from "@cfs/namespace";
import { refusal } from "../status.ts";
import type { Compound } from "./compound.ts";
import { mustAllow, reading, writing } from "./file-operations.ts";

/** Modes of fallocate(2). */
const reserve = 0;
const punchHole = 3;

/** Without data behind the offset the answer is NXIO, which all versions of Linux understand. */
export async function seek(compound: Compound): Promise<void> {
  const { args, reply } = compound;
  const [state, offsetBytes, whence] = [compound.readState(), args.u64(), [seekData, seekHole][args.u32()]];
  if (whence === undefined) throw refusal("UNION_NOTSUPP");
  await mustAllow(compound, state, reading);
  const { share, id, status } = compound.regularFile();
  if (offsetBytes >= status.sizeBytes) throw refusal("NXIO");
  const foundBytes = await share.tree.seek(id, offsetBytes, whence);
  reply.bool(foundBytes >= status.sizeBytes).u64(foundBytes);
}

async function readWritableRange(compound: Compound): Promise<[offsetBytes: number, lengthBytes: number]> {
  const [state, offsetBytes, lengthBytes] = [compound.readState(), compound.args.u64(), compound.args.u64()];
  await mustAllow(compound, state, writing);
  if (lengthBytes === 0) throw refusal("INVAL");
  return [offsetBytes, lengthBytes];
}

export async function allocate(compound: Compound): Promise<void> {
  await compound.regularFile().allocate(reserve, ...(await readWritableRange(compound)));
}

export async function deallocate(compound: Compound): Promise<void> {
  await compound.regularFile().allocate(punchHole, ...(await readWritableRange(compound)));
}

/** The saved file is the source. A length of 0 reaches to its end. */
export async function clone(compound: Compound): Promise<void> {
  const { args, saved } = compound;
  const [source, target] = [compound.regularFile(saved), compound.regularFile()];
  const [sourceState, targetState] = [compound.readState(saved), compound.readState()];
  const [fromBytes, toBytes, wantedBytes] = [args.u64(), args.u64(), args.u64()];
  if (source.share !== target.share) throw refusal("XDEV");
  await mustAllow(compound, sourceState, reading, true, source);
  await mustAllow(compound, targetState, writing);
  const { sizeBytes } = await source.refresh();
  if (fromBytes + wantedBytes > sizeBytes) throw refusal("INVAL");
  const lengthBytes = wantedBytes || sizeBytes - fromBytes;
  if (source.id === target.id && Math.abs(fromBytes - toBytes) < lengthBytes) throw refusal("INVAL");
  if (lengthBytes > 0) await target.cloneFrom({ id: source.id, offsetBytes: fromBytes, lengthBytes }, toBytes);
}
