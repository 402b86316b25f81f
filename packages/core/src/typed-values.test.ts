import { expect, test } from "vitest";
import { formatAddress, formatServers, parseAddress, parseServers } from "./typed-addresses.ts";
import { parseDuration, parsePeriod } from "./typed-durations.ts";
import { countBetween, parseCount, parseHexId, parseRate, parseSize } from "./typed-numbers.ts";
import { parseLabel } from "./typed-values.ts";

test.each([
  ["127.0.0.1:9400", "127.0.0.1", 9400],
  ["localhost", "localhost", 9400],
  ["[::1]:1", "::1", 1],
  ["[fe80::1%eth0]", "fe80::1%eth0", 9400],
  ["node-1.example:0", "node-1.example", 0],
])("address %s", (text, host, port) => {
  expect(parseAddress(text)).toEqual({ host, port });
  expect(parseAddress(formatAddress({ host, port }))).toEqual({ host, port });
});

test("several servers of one cluster", () => {
  const servers = parseServers("a, b:1,[::1]:2\r");
  expect(servers).toEqual({
    host: "a",
    port: 9400,
    others: [
      { host: "b", port: 1 },
      { host: "::1", port: 2 },
    ],
  });
  expect(formatServers(servers)).toBe("a:9400,b:1,[::1]:2");
  expect(() => parseServers("a,,b")).toThrow("is not an address");
});

test.each(["", ":9400", "a:b", "host:65536", "::1", "[::1", "a b:1", "http://host:1", "host:-1", "host:1:2"])(
  "address %j is refused",
  (text) => {
    expect(() => parseAddress(text)).toThrow(/is not an address|is above 65535/);
  },
);

test.each([
  ["0", 0],
  ["4096", 4096],
  ["4k", 4096],
  ["256M", 256 * 1024 * 1024],
  ["1MiB", 1024 * 1024],
  ["1MB", 1_000_000],
  ["1.5G", 1.5 * 1024 ** 3],
  ["12b", 12],
  ["20Gi\r", 20 * 1024 ** 3],
])("size %s", (text, bytes) => {
  expect(parseSize(text)).toBe(bytes);
});

test.each(["", "M", "-1", "1X", "1e9", "0x10", "9P"])("size %j is refused", (text) => {
  expect(() => parseSize(text)).toThrow(/is not a size|largest size/);
});

test.each([
  ["500ms", 500],
  ["10s", 10_000],
  ["1.5m", 90_000],
  ["2H", 7_200_000],
  ["1h30m", 5_400_000],
  ["1w", 604_800_000],
  ["1y", 31_536_000_000],
  ["2 years", 63_072_000_000],
  ["1d", 86_400_000],
])("duration %s", (text, milliseconds) => {
  expect(parseDuration(text)).toBe(milliseconds);
});

test.each(["10", "s", "-1s", "1h30", ""])("duration %j is refused", (text) => {
  expect(() => parseDuration(text)).toThrow("is not a duration");
});

test("counts have both ends", () => {
  const parse = countBetween(1, 64);
  expect([parse("1"), parse("64")]).toEqual([1, 64]);
  for (const text of ["0", "65", "1.5", "x", ""]) expect(() => parse(text)).toThrow("whole number from 1 to 64");
});

test("a label loses the blanks around it, and is one label", () => {
  expect(parseLabel(" rack=r7\r")).toBe("rack=r7");
  expect(() => parseLabel("rack=r7, host=a")).toThrow("several labels");
  expect(() => parseLabel("rack")).toThrow("is not a label");
});

test.each([
  [parseCount, "100.000", "write 100000 or 100"],
  [parseCount, "1,500k", "write 1500k or 1.5k"],
  [parseSize, "1.024M", "write 1024M or 1.0240M"],
  [parseDuration, "3.650d", "write 3650d or 3.65d"],
  [parseDuration, "6M", "write 6min or 6mo"],
  [parseRate, "1Gb", "write 1GB/s for bytes, or 125MB/s for"],
  [parseRate, "100 mbit/s", "write 100MB/s for bytes, or 12.5MB/s for"],
  [parseRate, "8Mbps", "write 8MB/s for bytes, or 1MB/s for"],
  [parseAddress, "10.0.0.010", "10.0.0.10"],
])("a text with two readings is refused: %#", (parse, text, advice) => {
  expect(() => parse(text)).toThrow(advice);
});

test("numbers may be grouped, and what is above 0 stays above 0", () => {
  expect(["1,000,000", "1.000.000", "1 000 000", "1_000_000", "1M", "1000k"].map(parseCount)).toEqual(Array(6).fill(1e6));
  expect([parseSize("1,5G"), parseRate("50mb"), parseDuration("1.500s")]).toEqual([1.5 * 2 ** 30, 5e7, 1500]);
  expect([parseSize("0.2"), parseDuration("200 µs")]).toEqual([1, 1]);
  for (const text of ["", "-1", "1.5", "1e3", "5T", "1,00,000", "1.000,000.0", "9".repeat(20)])
    expect(() => parseCount(text)).toThrow("not a whole");
});

test("a period reaches at least the same day of the calendar, whenever it begins", () => {
  for (const months of [1, 2, 6, 11, 12, 18, 48, 84, 1200]) {
    const spans = Array.from({ length: 48 }, (_, start) => Date.UTC(2027, start + months, 1) - Date.UTC(2027, start, 1));
    expect(parsePeriod(`${months} months`) - Math.max(...spans), `${months}`).toBeOneOf([0, 86_400_000]);
  }
  expect(["7y", "90d"].map((text) => parsePeriod(text) / 86_400_000)).toEqual([2557, 90]);
  expect(["1 month", "6mo", "12 months", "daily", "0"].map((text) => parseDuration(text) / 86_400_000)).toEqual([30, 183, 365, 1, 0]);
});

test("this machine has one name, and an id may have capitals", () => {
  expect(["LOCALHOST:1", "[0:0:0:0:0:0:0:1]:1", "NAS:1"].map((text) => parseAddress(text).host)).toEqual(["localhost", "::1", "NAS"]);
  expect([" 3F2A91BC", "DB01"].map(parseHexId)).toEqual(["3f2a91bc", "DB01"]);
});
