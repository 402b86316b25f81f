import { expect, test } from "vitest";
import { configOfText } from "./read-config.ts";

const stores = "stores: {one: {type: cluster}, two: {type: cluster}, ram: {type: memory}}";
const peersOf = (keys: string, ...sources: string[]) =>
  configOfText(`${keys}\n${stores}\nshares: [${sources.map((source, at) => `{name: s${at}, ${source}}`).join()}]`, "nfs.yaml", {}).peers;

test.each([
  ["10.0.0.5", "10.0.0.5", 12_049],
  [" files:2049 ", "files", 2049],
  ["fd00::5", "fd00::5", 12_049],
  ["[fd00::5]:7", "fd00::5", 7],
])("the advertised address '%s' has the port of the gateway unless it names one", (text, host, port) => {
  const peers = peersOf(`pnfs: yes\nlisten: 12049\nadvertise: "${text}"`, "metadata: one", "metadata: ram");
  expect(peers).toEqual({ store: "one", shares: ["/s0"], service: null, pnfs: { host, port } });
});

test.each([
  ["pnfs: true", ["metadata: one, content: ram"], "only the files of a cfs cluster"],
  ["pnfs: true", ["metadata: one", "metadata: two"], "two clusters"],
  ["service: office", ["metadata: one", "directory: x"], "can take over /s1"],
  ["service: ../office", ["metadata: one"], "not a name of a service"],
  ["advertise: 10.0.0.5", ["metadata: one"], "add --pnfs"],
  ["advertise: 0.0.0.0", ["metadata: one"], "that clients can reach"],
])("%s with %j is an error with its line", (keys, sources, message) => {
  expect(() => peersOf(keys, ...sources)).toThrow(new RegExp(`nfs.yaml:1: .*${message}`));
});
