/** Calls between nodes: what they carry, and how they fail. */
import fc from "fast-check";
import { CfsError } from "@cfs/core";
import { MemoryTransport } from "@cfs/rpc";
import { expect, test } from "vitest";
import { decodeValue, encodeValue } from "./call-format.ts";
import { CallStreams } from "./call-streams.ts";

test("plain data comes back as it was, and other bytes are CORRUPT or data", () => {
  fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 5 }), fc.uint8Array(), (value, bytes) => {
      expect(JSON.stringify(decodeValue(encodeValue({ value, bytes })))).toBe(JSON.stringify({ value, bytes }));
      try {
        decodeValue(bytes);
      } catch (reason) {
        expect(reason).toMatchObject({ code: "CORRUPT" });
      }
    }),
  );
});

test("the bytes are those that earlier releases write and read", () => {
  const value = [undefined, null, false, true, 300, -1.5, "ä", Uint8Array.of(7), { a: 1 }];
  const hex = "08090001020304ac0205042d312e350602c3a4070107090101610401";
  expect(Buffer.from(encodeValue(value)).toString("hex")).toBe(hex);
  expect(decodeValue(Buffer.from(hex, "hex"))).toEqual(value);
});

test("large calls arrive whole, and an error says whether the call may have arrived", async () => {
  const transport = new MemoryTransport();
  const address = { host: "node", port: 2 };
  const reached = Promise.withResolvers<void>();
  const open = (self: number): CallStreams =>
    new CallStreams({
      self,
      clusterId: "c",
      connect: () => transport.connect(address, { timeoutMs: 1_000 }),
      answer: async (_epoch, name, [value]) => {
        if (name === "fail") throw new CfsError("NO_SPACE", "full");
        return name === "echo" ? value : new Promise(() => reached.resolve());
      },
    });
  const [one, other] = [open(1), open(2)];
  await expect(one.call(2, 1, "echo", [])).rejects.toMatchObject({ code: "AGAIN" });
  await transport.listen(address, (connection) => other.accept(connection));
  const texts = ["ä".repeat(5 << 20), "small"];
  expect(await Promise.all(texts.map(async (text) => (await one.call(2, 1, "echo", [text])) === text))).toEqual([true, true]);
  await expect(one.call(2, 1, "fail", [])).rejects.toMatchObject({ code: "NO_SPACE" });
  const hanging = one.call(2, 1, "hang", []);
  await reached.promise;
  other.close();
  await expect(hanging).rejects.toMatchObject({ code: "TIMED_OUT" });
  one.close();
});
