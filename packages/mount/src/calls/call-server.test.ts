import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { CfsError, nobodyId } from "@cfs/core";
import { expect, onTestFinished, test } from "vitest";
import { callerOf } from "./call-access.ts";
import { callOver } from "./call-mount.ts";
import { callsOfUserMax, serveCalls } from "./call-server.ts";
import type { CallMethods } from "./mount-call.ts";

const access = { mountpoint: "/mnt", ownerUid: process.getuid?.() ?? 0, allowsOthers: false, uid: null, gid: null, ids: null };
const { signal } = new AbortController();

function folder(): string {
  const path = mkdtempSync(`${tmpdir()}/cfs-calls-`);
  onTestFinished(() => rmSync(path, { recursive: true }));
  return path;
}

async function served(methods: CallMethods): Promise<string> {
  const path = `${folder()}/a/calls`;
  const server = await serveCalls(path, access, methods);
  onTestFinished(() => server.close());
  return path;
}

test("a call has the caller that the kernel names, and streams items before its result", async () => {
  const path = await served({
    async count({ args, caller, progress, send }) {
      progress({ done: 0 });
      for (let index = 0; index < args.count("items"); index++) await send({ index });
      return { caller, names: args.path("path") };
    },
  });
  const seen: object[] = [];
  const note = (value: object): number => seen.push(value);
  const request = { method: "count", args: { items: 20_000, path: "/a//ü", caller: { uid: 7 } } };
  expect(await callOver(connect(path), request, { signal, onItem: note, onProgress: note })).toMatchObject({
    caller: { uid: access.ownerUid, gid: process.getgid?.() },
    names: ["a", "Ã¼"],
  });
  expect([seen.length, seen[0], seen.at(-1)]).toEqual([20_001, { done: 0 }, { index: 19_999 }]);
});

test("bad requests get errors, and a user has a limited number of calls", async () => {
  const path = await served({ path: ({ args }) => Promise.resolve(args.path("path")) });
  const call = (request: object): Promise<unknown> => callOver(connect(path), request, { signal });
  await expect(call([])).rejects.toThrow(/lacks its method/);
  await expect(call({ method: "toString", args: {} })).rejects.toThrow(/does not know/);
  for (const wrong of [1, "a/../b", "a\0"]) await expect(call({ method: "path", args: { path: wrong } })).rejects.toThrow(/must be/);
  await expect(call({ method: "path", args: { path: "a".repeat(70_000) } })).rejects.toThrow(/at most 65536/);
  const idle = Array.from({ length: callsOfUserMax }, () => connect(path).on("error", () => undefined));
  await Promise.all(idle.map((socket) => once(socket, "connect")));
  await expect(call({ method: "path", args: { path: "" } })).rejects.toThrow(/BUSY/);
});

test("a command that goes away cancels its call", async () => {
  const cancelled = Promise.withResolvers<unknown>();
  const path = await served({
    async wait(call) {
      call.progress({});
      cancelled.resolve(await once(call.signal, "abort"));
      return {};
    },
  });
  const stop = new AbortController();
  const onProgress = (): void => stop.abort(new CfsError("INTERRUPTED", "stopped"));
  await expect(callOver(connect(path), { method: "wait", args: {} }, { signal: stop.signal, onProgress })).rejects.toThrow(/stopped/);
  await cancelled.promise;
});

test("a call gets no further than its user gets through the kernel", async () => {
  const user = { uid: 4711, gid: 4712, groups: [0, 4713] };
  const root = { uid: 0, gid: 0, groups: [4713] };
  const open = { ...access, ownerUid: 0, allowsOthers: true };
  await expect(callerOf(user, { ...open, allowsOthers: false })).rejects.toThrow(/only user 0/);
  await expect(callerOf(root, { ...access, ownerUid: 4711 })).rejects.toThrow(/only user 4711/);
  await expect(callerOf(user, { ...open, mountpoint: `${folder()}/mnt` })).rejects.toThrow(/may not enter/);
  await expect(callerOf(user, { ...open, uid: 5 })).rejects.toThrow(/belong to user 5/);
  const ids = { first: 1, last: 9999 };
  expect(await callerOf(user, { ...open, ids })).toMatchObject({ uid: 4711, groups: [4713] });
  expect(await callerOf(root, { ...open, ids })).toMatchObject({ uid: nobodyId, gid: nobodyId, groups: [] });
});
