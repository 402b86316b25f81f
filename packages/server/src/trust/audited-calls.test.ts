import { Readable } from "node:stream";
import type { AdminService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { CallContext, Handlers } from "@cfs/rpc";
import { beforeEach, expect, test } from "vitest";
import { auditedCalls } from "./audited-calls.ts";

const context = { identity: null, peer: "x", isForwarded: false } as CallContext;
let seen: string[] = [];
const run = async (): Promise<unknown> => seen.push("run");
const refuse = (): Promise<never> => Promise.reject(new CfsError("AGAIN", "no"));
const originAdd = ({ url }: { url: string }): Promise<never> => Promise.reject(new CfsError("INVALID", `${url} names no bucket`));
const handlers = { originAdd, status: run, tierSet: run, shutdown: run, rebalance: refuse, tierRemove: () => Readable.from([{}, {}]) };
const calls = auditedCalls(handlers as unknown as Handlers<AdminService>, {
  audit: { write: async ({ did, object, result }) => void seen.push(`${did} ${object} ${result}`) },
  onAction: () => seen.push("event"),
});

beforeEach(() => {
  seen = [];
});

test("a change has a line before and after it, without its key; a read has none", async () => {
  await calls.tierSet({ key: "SECRET" }, context);
  await calls.status({}, context);
  expect(seen).toEqual(['set tier {"key":"[redacted]"} begun', "run", "event", 'set tier {"key":"[redacted]"} ok', "run"]);
});

test("a call that fails, is stopped or was forwarded has no event", async () => {
  await expect(calls.rebalance({}, context)).rejects.toThrow("AGAIN");
  for await (const _ of calls.tierRemove({}, context)) break;
  await calls.tierSet({}, { ...context, isForwarded: true });
  const ends = seen.filter((line) => !line.endsWith("begun"));
  expect(ends).toEqual(["rebalance {} AGAIN: no", "remove tier {} stopped", "run", "set tier {} ok"]);
});

test("nothing delays the answer to a shutdown", async () => {
  await calls.shutdown({ graceMs: 0 }, context);
  expect(seen).toEqual(["event", 'shut down {"graceMs":0} begun', "run"]);
});

test.each([
  ["s3://CFSA:se/cr+et@bucket/a", "s3://[redacted]@bucket/a"],
  ["https://token@host", "https://[redacted]@host"],
  ["http://host:9000/a@b", "http://host:9000/a@b"],
  ["s3://bucket/a:b@c", "s3://bucket/a:b@c"],
])("the address %s is logged as %s, also in its refusal", async (url, shown) => {
  await expect(calls.originAdd({ path: "/a://b@c", url, endpoint: url }, context)).rejects.toThrow("INVALID");
  expect(seen.at(-1)).toBe(`add origin {"path":"/a://b@c","url":"${shown}","endpoint":"${shown}"} INVALID: ${shown} names no bucket`);
});
