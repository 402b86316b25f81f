/** The program that the tests of `Child` start. */
import { callOn } from "../channel.ts";
import { beginChild, callsOfParent, endWith } from "../child.ts";

beginChild("cfs-test-child", process.argv[2] === "same");
const calls = {
  ask: (): Promise<string> => parent.greet(),
  variables: () => Object.keys(process.env).filter((name) => name.startsWith("CHILD_")),
  fail: endWith,
  disconnect: () => process.disconnect?.(),
};
const parent = callsOfParent<{ greet(): Promise<string> }>((name, args) => callOn(calls, name, args));
