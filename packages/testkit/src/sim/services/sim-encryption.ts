/** Encrypted drives for simulated servers, and a watch on what reaches the disk below them. */
import { DriveCipher, EncryptedDrive, EncryptedIo } from "@cfs/storage";
import type { Io } from "@cfs/storage";
import type { Simulation } from "../engine/simulation.ts";
import { simDrivePath } from "../mount/sim-drive.ts";
import { SafetyViolation } from "../violation.ts";

/** The bytes of all files have it again and again. */
export const secret = "TOP-SECRET";

/** The addon gives larger calls to a thread, whose end the seed does not decide. */
const pieceBytes = 128 << 10;

function keepOnThisThread(cipher: DriveCipher["journal"]): void {
  const encrypt = cipher.encrypt.bind(cipher);
  const decrypt = cipher.decrypt.bind(cipher);
  const inPieces = (bytes: Uint8Array, run: (piece: Uint8Array, at: number) => unknown): null => {
    for (let at = 0; at < bytes.length; at += pieceBytes) run(bytes.subarray(at, at + pieceBytes), at);
    return null;
  };
  cipher.encrypt = (sources, target, file, offsetBytes) => {
    target.set(Buffer.concat(sources));
    return inPieces(target, (piece, at) => encrypt([piece], piece, file, offsetBytes + at));
  };
  cipher.decrypt = (bytes, file, offsetBytes) => inPieces(bytes, (piece, at) => decrypt(piece, file, offsetBytes + at));
}

export function hasSecret({ buffer, byteOffset, length }: Uint8Array): boolean {
  return Buffer.from(buffer, byteOffset, length).includes(secret);
}

/** For `filterIo` of a server. Each incarnation gets the same key. */
export function encrypted(sim: Simulation, io: Io, driveId: string, bug?: (cipher: DriveCipher) => void): Io {
  const write = io.write.bind(io);
  io.write = (file, views, offsetBytes) => {
    if (views.some(hasSecret)) sim.fail(new SafetyViolation("drives give nothing away", `${file.path} gets plain bytes`));
    return write(file, views, offsetBytes);
  };
  const cipher = new DriveCipher(sim.random.fork(`key of ${driveId}`), driveId);
  keepOnThisThread(cipher.journal);
  keepOnThisThread(cipher.containers);
  bug?.(cipher);
  const drive = new EncryptedDrive(io, simDrivePath, cipher, new Map());
  return new EncryptedIo(io, () => drive);
}
