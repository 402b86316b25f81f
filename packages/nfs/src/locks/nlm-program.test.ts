/** Results that go to the client as calls. */
import { silentLogger } from "@cfs/core";
import { expect, onTestFinished, test, vi } from "vitest";
import { RpcClient } from "../rpc/rpc-client.ts";
import { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
import { nlmProgram } from "./nlm-program.ts";
import type { NlmParts } from "./nlm-program.ts";

test("waits for no answer to a result, and keeps only the newest connections", async () => {
  const [call, dispose] = [vi.fn<RpcClient["call"]>(() => new Promise(() => undefined)), vi.fn<() => void>()];
  const connect = vi.spyOn(RpcClient, "connectTo");
  connect.mockImplementation(() => Promise.resolve({ call, [Symbol.dispose]: dispose } as unknown as RpcClient));
  onTestFinished(() => connect.mockRestore());
  const shares = { allowsLocks: () => true, locate: () => ({}) };
  const { procedures } = nlmProgram({
    shares,
    locks: { unlock: () => undefined, isLost: () => false, lost: { unlock: () => false } },
    logger: silentLogger,
  } as unknown as NlmParts);
  const request = new XdrWriter().string("cookie").string("host").string("file").string("").u32(1).u64(0).u64(0).text();
  const peer = { address: "127.0.0.1", port: 1, localAddress: null };
  for (let count = 0; count < 70; count++) {
    const args = new XdrReader(Buffer.from(request, "latin1"));
    // UNLOCK_MSG is 9, and UNLOCK_RES is 14.
    expect(await procedures[9]?.run({ peer, credentials: null, principal: null, args, reply: new XdrWriter(), storage: null })).toBe(
      "GRANTED",
    );
  }
  expect(call.mock.calls.map(([, , procedure]) => procedure)).toEqual(Array.from({ length: 70 }, () => 14));
  expect(dispose).toHaveBeenCalledTimes(6);
}, 5000);
