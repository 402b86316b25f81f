/**
 * Does each kind of heavy computing once with the addon that is named, and prints the results.
 * A line on standard error begins each kind, so that a trace of QEMU can be divided.
 */
// oxlint-disable typescript/no-require-imports -- An addon loads only by require.
"use strict";
const { createCipheriv, hash } = require("node:crypto");
const { writeSync } = require("node:fs");

const addon = require(process.argv[2]);
const data = Buffer.alloc(1 << 14).map((_, at) => (at * at) % 251);
const [key, results] = [data.subarray(0, 64), {}];

function filled(sizeBytes, fill) {
  const out = Buffer.alloc(sizeBytes);
  fill(out);
  return out;
}

const work = {
  parity: () =>
    filled(2 * 4096, (out) =>
      addon.encodeParity(
        2,
        [0, 1, 2, 3].map((at) => data.subarray(at * 4096, (at + 1) * 4096)),
        out,
      ),
    ),
  "parity update": () => filled(data.length, (out) => addon.addWeighted(data, 200, out)),
  "CRC32C of blocks": () => addon.crc32c(data),
  "CRC32C of S3": () => addon.extendCrc32c(data, 0),
  CRC64: () => addon.extendCrc64Nvme(data, 0n),
  BLAKE3: () => filled(32, (out) => addon.blake3(data, out)),
  "AES-XTS": () => filled(data.length, (out) => new addon.SectorBinding(key, 4096, data.length).run(true, [data], out, 7, 0)),
  "AES-GCM": () => createCipheriv("aes-256-gcm", key.subarray(32), key.subarray(0, 12)).update(data),
  "SHA-256": () => hash("sha256", data),
};
for (const [name, compute] of Object.entries(work)) {
  writeSync(2, `WORK ${name}\n`);
  results[name] = compute();
}
writeSync(2, "WORK done\n");
for (const [name, result] of Object.entries(results)) console.log(name, Buffer.isBuffer(result) ? hash("md5", result) : result);
