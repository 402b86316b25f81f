import fc from "fast-check";
import { expect, test } from "vitest";
import { formatAddress, formatServers, parseAddress, parseAdvertised, parseServers } from "./typed-addresses.ts";
import { UsageError } from "./typed-values.ts";

const blank = fc.constantFrom("", " ", "\t", "\r\n");
const host = fc.oneof(
  fc.domain().filter(({ length }) => length < 255),
  fc.ipV4(),
  fc.ipV6(),
);
const address = fc.record({ host, port: fc.nat(65_535) });

test("addresses are read as they were written, whatever blanks surround them", () => {
  fc.assert(
    fc.property(address, fc.array(address, { maxLength: 3 }), blank, (first, others, gap) => {
      const servers = { ...first, others };
      expect(parseServers(gap + formatServers(servers).replaceAll(",", `${gap},${gap}`) + gap)).toEqual(servers);
      const bare = gap + formatAddress(first).replace(/:\d+$/, "") + gap;
      expect([parseAddress(bare).port, parseAdvertised(bare).port]).toEqual([9400, 0]);
      expect(parseAdvertised(formatAddress(first) + gap)).toEqual(first);
    }),
  );
});

test("any text is a UsageError, or an address that can be passed on in a list", () => {
  const unit = fc.constantFrom("a", "1", "70000", ".", ":", "[", "]", "%", ",", " ", "/", "\0", "x".repeat(200));
  fc.assert(
    fc.property(fc.string({ unit, maxLength: 6 }), (text) => {
      let isSound: boolean;
      try {
        const read = parseAddress(text);
        const [again, limited] = [formatServers({ ...read, others: [] }), read.host.length < 255 && read.port < 65_536];
        isSound = limited && !/[,\0\s]/.test(again);
      } catch (reason) {
        isSound = reason instanceof UsageError;
      }
      expect(isSound).toBe(true);
    }),
  );
});
