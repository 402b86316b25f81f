/**
 * What blkid, mkfs and the tools that take each empty disk see on a raw device. Pure.
 *
 * libblkid knows no format of cfs, so the device shows that of an external journal of ext4, as
 * `jbd`. Nothing mounts or assembles one by itself, and it has a name and a UUID. Only the fields
 * that libblkid reads are set, so ext4 cannot use it. It lies in the block of the first label.
 * Source: "The Super Block" in Documentation/filesystems/ext4 of Linux.
 */
import { blockBytes } from "./label-format.ts";

const signatureAt = 1024;
const offsets = { logBlockSize: 0x18, magic: 0x38, revision: 0x4c, incompatibleFeatures: 0x60, uuid: 0x68, name: 0x78 } as const;
const [magic, journalDeviceFeature] = [0xef53, 0x8];

export const signatureType = "jbd";

/** The first block of a device, with its label and the signature. */
export function withSignature(label: Uint8Array, deviceId: string): Buffer {
  const block = Buffer.alloc(blockBytes);
  const signature = block.subarray(signatureAt);
  block.set(label);
  signature.writeUInt32LE(2, offsets.logBlockSize);
  signature.writeUInt16LE(magic, offsets.magic);
  signature.writeUInt32LE(1, offsets.revision);
  signature.writeUInt32LE(journalDeviceFeature, offsets.incompatibleFeatures);
  signature.write(deviceId, offsets.uuid, "hex");
  signature.write(`cfs-${deviceId.slice(0, 8)}`, offsets.name, "latin1");
  return block;
}

export function hasSignature(firstBlock: Buffer, deviceId: string): boolean {
  return firstBlock.subarray(signatureAt).equals(withSignature(new Uint8Array(0), deviceId).subarray(signatureAt));
}
