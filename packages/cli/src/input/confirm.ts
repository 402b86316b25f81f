/** Asks on the terminal before a command takes something away. */
import { createInterface } from "node:readline/promises";
import { CfsError, shownText } from "@cfs/core";
import type { Ui } from "../output/output.ts";

/** Throws INTERRUPTED unless the answer is yes. */
export async function confirm(question: string, ui: Pick<Ui, "signal">): Promise<void> {
  using terminal = createInterface({ input: process.stdin, output: process.stderr, terminal: false });
  const closed = new Promise<string>((resolve) => void terminal.once("close", () => resolve("")));
  const answer = await Promise.race([terminal.question(`${shownText(question)} [y/N] `, { signal: ui.signal }), closed]);
  if (!/^y(es)?$/i.test(answer.trim())) throw new CfsError("INTERRUPTED", "nothing was changed");
}
