import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { type HostFacts, planHost } from "./host-plan.ts";

const large: HostFacts = { name: "n1", coreCount: 64, memoryBytes: 2 ** 38, hasSystemd: true, flash: [], shares: [], isConfigured: false };
const drives = (count: number): string[] => Array.from({ length: count }, (_, at) => `/d${at}`);

test.each([
  [24, {}, 8],
  [7, {}, 3],
  [5, {}, 1],
  [12, { flash: drives(2) }, 1],
  [12, { flash: drives(12) }, 6],
  [24, { coreCount: 16 }, 4],
  [24, { memoryBytes: 2 ** 33 }, 1],
  [24, { hasSystemd: false }, 1],
])("%i drives with %j get %i servers", (count, facts, expected) => {
  expect(planHost({ data: drives(count) }, { ...large, ...facts })).toHaveLength(expected);
});

test("each server gets its own drives and ports, and the label of the host", () => {
  const flags = { data: drives(4), nodes: 2, label: ["rack=a"], advertise: [0, 7000].map((port) => ({ host: "n1", port })) };
  const second = { data: ["/d1", "/d3"], listen: { port: 9402 }, advertise: [{ port: 0 }, { port: 7002 }], label: ["rack=a", "host=n1"] };
  expect(planHost(flags, large)[1]).toMatchObject(second);
});

test("each server gets flash, in whatever order the drives are named", () => {
  const flash = ["/d2", "/d5", "/d8"];
  const plan = planHost({ data: drives(12) }, { ...large, flash });
  expect(plan.map(({ data = [] }) => [data[0], data.length])).toEqual(flash.map((path) => [path, 4]));
});

test("a device goes to the server of its directory", () => {
  const plan = planHost({ data: drives(4), device: drives(4).map((path) => `/dev${path}`), nodes: 2 }, { ...large, flash: ["/d3"] });
  expect(plan.map(({ data, device }) => `${data?.join()} ${device?.join()}`)).toEqual([
    "/d3,/d1 /dev/d3,/dev/d1",
    "/d0,/d2 /dev/d0,/dev/d2",
  ]);
});

test("a drive stays with its server, and a single server stays alone", () => {
  expect(planHost({ data: drives(24) }, { ...large, shares: [drives(24)] })).toEqual([{ data: drives(24) }]);
  const again = planHost({ data: drives(4) }, { ...large, shares: [["/d1", "/d2"], ["/d3"]], isConfigured: true });
  expect(again).toEqual([{ data: ["/d1", "/d2"] }, { data: ["/d3", "/d0"] }]);
});

test.each([
  [{ memory: "60%" }, {}, "2 servers with --memory 60% would take 307 GiB of 256 GiB"],
  [{ device: ["/dev/a"] }, {}, "directories (2) and devices (1) differ"],
  [{ nodes: 3 }, {}, "would have no drive"],
  [{ data: ["/a", "/a"] }, {}, "given twice"],
  [{ listen: { host: "::1", port: 65_534 } }, {}, "would need port 65536"],
  [{}, { shares: [drives(2)] }, "this host has 1 server"],
  [{}, { hasSystemd: false }, "need systemd"],
])("%j with %j is refused", (flags, facts, text) => {
  expect(() => planHost({ data: drives(2), nodes: 2, ...flags }, { ...large, ...facts })).toThrow(text);
});

test("an instance has the limits and the sandbox of a single server", () => {
  const [single, instance] = ["", "@"].map((mark) => {
    const text = readFileSync(new URL(`../../../../deploy/cfs-server${mark}.service`, import.meta.url), "utf8");
    return text.slice(text.indexOf("Documentation="), text.indexOf("[Install]")).replaceAll("-%i", "");
  });
  expect(instance).toBe(single);
});
