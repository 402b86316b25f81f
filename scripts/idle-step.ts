/**
 * Runs a step beside other work, with only the CPU time that nobody else wants.
 *
 * Linux shares the CPU between sessions first (autogroup in sched(7)), and each mount has a
 * session. So the step gets its own session with the lowest weight, and the policy SCHED_IDLE.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Step } from "./steps.ts";

/** Ctrl-C does not reach another session, so the kernel kills the step when this process ends. */
const idle = "setpriv --pdeathsig KILL chrt --idle 0";
/** Some sandboxes refuse the policy. */
const script = `echo 19 2>/dev/null >/proc/self/autogroup; ${idle} true && exec ${idle} "$@" 2>&1; exec nice -n 19 "$@" 2>&1`;

/**
 * Returns 0 when both have passed. The output of the step appears in one piece. After the closing
 * lines of `work` it appears only for a failure.
 */
export async function withIdleStep({ name, command, cwd }: Step, work: () => Promise<number>): Promise<number> {
  console.log(`── ${name}, in idle time: ${command.join(" ")}`);
  const beganMs = performance.now();
  const child = spawn("sh", ["-c", script, name, ...command], { cwd, detached: true, stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  let isWorking = true;
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  const passed = once(child, "close").then(([code]) => {
    const result = `${code === 0 ? "ok" : "failed"} after ${((performance.now() - beganMs) / 1000).toFixed(1)} s`;
    if (isWorking) console.log(`\n${output}── ${name}: ${result}`);
    return code === 0;
  });
  const workCode = await work();
  isWorking = false;
  if (workCode !== 0) child.kill("SIGKILL");
  if ((await passed) || workCode !== 0) return workCode;
  console.error(`\n${output}${name} failed`);
  return 1;
}
