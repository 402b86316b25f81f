/**
 * The process that mirrored-kv-kill.test.ts kills while it flushes. Every write changes the same keys to the same number, so that a state in between
 * shows; it says what was flushed: "flushed N".   Arguments: directories
 */
import { writeSync } from "node:fs";

import { silentLogger } from "@cfs/core";

import { scriptClock as clock } from "@cfs/core/testing";
import { seededRandom } from "../../device/seeded-random.ts";
import { MirroredKv } from "../mirrored-kv.ts";

const listener = {
  onMemberFailed: (directory: string, error: Error) => void writeSync(1, `wrong ${directory} ${error.message}\n`),
  onResync: () => undefined,
};
const notes = { random: seededRandom(process.pid), isAllowed: () => true };
const kv = await MirroredKv.open({ clock, log: silentLogger, notes }, process.argv.slice(2), listener, {
  storeId: "node",
  flushBytes: 100_000,
  flushDelayMs: 2,
  writeBufferBytes: 64 << 10,
  valueRuleOf: () => ({ keyOffset: 4, keyByte: " ".charCodeAt(0), valueBytesMin: 250 }),
});
// The last kill may have left copies behind. Until they are filled again, they hold no state.
await kv.resynced();
const last = Number(Buffer.from(kv.get("key 0") ?? []).toString("latin1", 0, 10));
for (let number = last + 1; ; number++) {
  // Some batches are large enough to pass by the write-ahead log.
  const value = Buffer.alloc(number % 150 === 0 ? 5_000 : 200 + (number % 100), String(number).padStart(10, "0"));
  kv.write([0, 1, 2, 3, 4, 5, 6, 7].map((key) => ({ key: `key ${key}`, value })).concat([{ key: `once ${number}`, value }]));
  if (number % 50 === 0) {
    await kv.flush({ sync: true });
    writeSync(1, `flushed ${number}\n`);
  } else if (number % 7 === 0) {
    await new Promise((resolve) => setImmediate(resolve));
  }
}
