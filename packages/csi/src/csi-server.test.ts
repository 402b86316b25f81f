import { mkdtemp, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger } from "@cfs/core";
import { Client, credentials, status } from "@grpc/grpc-js";
import { expect, onTestFinished, test } from "vitest";
import { serveCsi } from "./csi-server.ts";
import { methodsOf, type NodeService, type ServiceName } from "./services.ts";
import { refusal } from "./status.ts";

async function started(node: Partial<NodeService>) {
  const folder = await mkdtemp(join(tmpdir(), "cfs-csi-"));
  const options = { socketPath: join(folder, "csi.sock"), http: null, logger: silentLogger, services: { node } };
  const server = await serveCsi(options);
  const client = new Client(`unix:${options.socketPath}`, credentials.createInsecure());
  onTestFinished(async () => {
    client.close();
    await server[Symbol.asyncDispose]();
    await rm(folder, { recursive: true });
  });
  const call = (service: ServiceName, name: string, request: object = {}): Promise<unknown> => {
    const { path, requestSerialize, responseDeserialize } = methodsOf(service)[name] ?? expect.unreachable();
    return new Promise((resolve) => {
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, (error, reply) => resolve(error ?? reply));
    });
  };
  return { folder, options, server, call };
}

test("a failure has its code, its cause and the next step, and is counted", async () => {
  const { call, server } = await started({ nodeGetInfo: () => Promise.reject(refusal("NOT_FOUND", "no \u001b node", "add one")) });
  expect(await call("Identity", "getPluginInfo")).toMatchObject({ name: "cfs.csi" });
  expect(await call("Node", "nodeGetInfo")).toMatchObject({ code: status.NOT_FOUND, details: "no \\x1b node; add one" });
  expect(await call("Node", "nodeStageVolume")).toMatchObject({ code: status.UNIMPLEMENTED });
  expect(await server.metrics.text()).toContain('cfs_csi_calls_total{method="nodeGetInfo",code="NOT_FOUND"} 1');
});

test("a second call for the same volume and target is aborted while the first runs", async () => {
  const [entered, leave] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const { call } = await started({
    nodeUnpublishVolume: async ({ targetPath }) => {
      entered.resolve();
      if (targetPath === "/slow") await leave.promise;
      return {};
    },
  });
  const unpublish = (targetPath: string) => call("Node", "nodeUnpublishVolume", { volumeId: "/v", targetPath });
  const first = unpublish("/slow");
  await entered.promise;
  expect(await unpublish("/slow")).toMatchObject({ code: status.ABORTED });
  expect(await unpublish("/other")).toEqual({});
  leave.resolve();
  expect([await first, await unpublish("/slow")]).toEqual([{}, {}]);
});

test("the socket is private, and replaces neither a live socket nor a file", async () => {
  const { folder, options } = await started({});
  expect((await stat(options.socketPath)).mode & 0o777).toBe(0o600);
  await expect(serveCsi(options)).rejects.toThrow("another process serves");
  await writeFile(join(folder, "file"), "");
  await expect(serveCsi({ ...options, socketPath: join(folder, "file") })).rejects.toThrow("is no socket");
});
