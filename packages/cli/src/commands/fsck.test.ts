/** What `cfs fsck` says when a long check ends early. */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { adminService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { RpcServer, serveUnary } from "@cfs/rpc";
import { machineClock as clock } from "@cfs/rpc/testing";
import { expect, onTestFinished, test } from "vitest";
import { runCli } from "../program.ts";
import { memoryUi } from "../testing.ts";

const host = "127.0.0.1";

/** Returns stderr. `meanwhile` runs when the command has seen the first progress. */
async function interrupted(meanwhile: (sockets: Socket[]) => void): Promise<string> {
  const [memory, sockets, end] = [memoryUi({}), [] as Socket[], Promise.withResolvers<void>()];
  const handlers = {
    nodeList: async () => ({ nodes: [] }),
    async *fsck() {
      yield { phase: "namespace", begunMs: 1, isInBackground: true };
      await end.promise;
      throw new CfsError("INTERRUPTED", "somebody has stopped the check");
    },
  };
  const routes = serveUnary({ clock }, { nodeList: adminService.nodeList, fsck: adminService.fsck }, handlers);
  const server = await RpcServer.listen({ clock }, { host, port: 0 }, { onConnection: (one) => void one.close(), routes });
  onTestFinished(() => server.close());
  const relay = createServer((near) => {
    const far = connect(server.address.port, host);
    for (const socket of [near, far]) sockets.push(socket.on("error", () => socket.destroy()));
    near.pipe(far).pipe(near);
  }).listen(0, host);
  onTestFinished(() => void relay.close());
  await once(relay, "listening");
  const ended = runCli(["fsck", "--server", `${host}:${(relay.address() as AddressInfo).port}`], memory.parts);
  await expect.poll(() => memory.errText(), { timeout: 60_000 }).toContain("the check that began");
  meanwhile(sockets);
  end.resolve();
  await ended;
  return memory.errText();
}

test("a check that was stopped does not go on", async () => {
  const text = await interrupted(() => undefined);
  expect(text).toContain("somebody has stopped the check");
  expect(text).not.toContain("go on with the check");
}, 90_000);

test("the loss of the only server is no matter of certificates", async () => {
  const text = await interrupted((sockets) => sockets.forEach((socket) => socket.destroy()));
  expect(text).toMatch(/go on with the check.*UNREACHABLE.*does not answer any more/s);
  expect(text).not.toContain("certificate");
}, 90_000);
