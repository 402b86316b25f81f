/** Decrypts the file of an object without a cluster: from a snapshot, a salvage or any copy. */
import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { CfsError, shownText } from "@cfs/core";
import { decryptRange, readTrailer } from "../encryption/chunks.ts";
import type { EncryptedFile } from "../encryption/chunks.ts";
import { contentBytes, decodeTrailer, ObjectKey, openManifest } from "../encryption/encrypted-file.ts";

const pieceBytes = 1 << 20;

/** One of `masters` must be the key of its client, or the version of its named key. */
export async function* decryptFile(path: string, masters: readonly Uint8Array[]): AsyncGenerator<Buffer> {
  // A pipe must not block the open.
  await using handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const [stats, shown] = [await handle.stat(), shownText(path)];
  const file: EncryptedFile = {
    sizeBytes: stats.isFile() ? stats.size : 0,
    damage: () => new CfsError("CORRUPT", `${shown} was changed after its encryption`, { details: { next: "use another copy of it" } }),
    async *pieces(start, lengthBytes) {
      for (let doneBytes = 0; doneBytes < lengthBytes;) {
        const buffer = Buffer.allocUnsafe(Math.min(pieceBytes, lengthBytes - doneBytes));
        const { bytesRead } = await handle.read(buffer, 0, buffer.length, start + doneBytes);
        if (bytesRead === 0) throw file.damage();
        doneBytes += bytesRead;
        yield { lengthBytes: bytesRead, parts: [buffer.subarray(0, bytesRead)], release: () => undefined };
      }
    },
  };
  const bytes = await readTrailer(file);
  if (bytes === null)
    throw new CfsError("INVALID", `${shown} does not end as an encrypted object does`, {
      details: { next: "name a whole copy of its file" },
    });
  const trailer = decodeTrailer(bytes);
  if (trailer === null) throw file.damage();
  const { envelope } = trailer;
  const key = masters.map((master) => ObjectKey.open(master, envelope)).find((one) => one !== null);
  if (key === undefined) {
    const needed =
      envelope.keyId === null ? "the key that its client has sent" : `version ${envelope.keyId} of the key ${envelope.keyName}`;
    throw new CfsError("KEY_REJECTED", `the key does not open ${shown}`, { details: { next: `name the file with ${shownText(needed)}` } });
  }
  const manifest = openManifest(key.manifestKey, 0, trailer.manifest);
  if (manifest === null) throw file.damage();
  yield* decryptRange(file, key, manifest, { offsetBytes: 0, lengthBytes: contentBytes(manifest) });
}
