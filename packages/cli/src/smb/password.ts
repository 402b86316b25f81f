/** Reads a password from the terminal or from stdin, so that it is in no list of processes. */
import { createInterface } from "node:readline";
import { CfsError, UsageError } from "@cfs/core";
import { stdinText } from "../input/token-input.ts";
import type { Ui } from "../output/output.ts";

export async function askPassword(ui: Ui): Promise<string> {
  const password = await readPassword(ui);
  if (/^ | $/.test(password)) ui.note("the password begins or ends with a space, which clients must type too");
  return password;
}

/** A terminal asks twice for a new password, and once for that which `user` has. */
export async function readPassword(ui: Ui, user?: string): Promise<string> {
  if (!process.stdin.isTTY) return (await stdinText("password", ui.signal)).replace(/[\r\n]+$/, "");
  // Without an output it shows nothing of what is typed.
  using terminal = createInterface({ input: process.stdin, terminal: true, historySize: 0, signal: ui.signal });
  const lines = terminal[Symbol.asyncIterator]();
  const ask = async (question: string): Promise<string> => {
    ui.stderr.write(question);
    const line = await lines.next();
    ui.stderr.write("\n");
    if (line.done === true) throw new CfsError("INTERRUPTED", `no password was ${user === undefined ? "set" : "given"}`);
    return line.value;
  };
  if (user !== undefined) return await ask(`password of ${user}: `);
  const password = await ask("password: ");
  if (password !== (await ask("the same again: "))) throw new UsageError("the two passwords differ", "try again");
  return password;
}
