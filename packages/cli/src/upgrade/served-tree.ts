/**
 * A server on the old or the new drives, and its mount. Both run in the foreground of their
 * programs, with only such options as commit 6281954 has too.
 */
import { CfsError } from "@cfs/core";
import { z } from "zod";
import { oldServerFailure } from "./old-program.ts";
import type { Launch, Side, Workplace } from "./workplace.ts";

export interface TreeOptions extends Pick<Launch, "env" | "user"> {
  readonly side: Side;
  readonly program: readonly string[];
  readonly drives: readonly string[];
  readonly serverFlags: readonly string[];
  readonly mountFlags: readonly string[];
}

export interface Running {
  /** Returns when everything is stored and the processes have ended. */
  stop(): Promise<void>;
}

/** The error for a program that did not start. */
type Refusal = (why: string) => CfsError;

const answerSchema = z.object({
  address: z.string().optional(),
  error: z.object({ message: z.string(), next: z.string().optional() }).optional(),
});
type Answer = z.infer<typeof answerSchema>;
const answerLengthMax = 1 << 20;

/** Null while the text is not complete. */
function parseAnswer(text: string): Answer | null {
  try {
    return answerSchema.parse(JSON.parse(text));
  } catch {
    return null;
  }
}

/** Returns when the program has printed its JSON value. If it ends later, the upgrade fails. */
async function start(
  workplace: Workplace,
  launch: Omit<Launch, "onOutput">,
  refusal: Refusal,
): Promise<Running & { readonly answer: Answer }> {
  const failure = (what: string, next: string): CfsError => new CfsError("IO", `the ${launch.name} ${what}`, { details: { next } });
  const again = "remove the cause, then give the same command again; it resumes";
  const answered = Promise.withResolvers<Answer>();
  let output = "";
  const onOutput = (text: string): void => {
    output = (output + text).slice(0, answerLengthMax);
    const answer = parseAnswer(output);
    if (answer !== null) answered.resolve(answer);
  };
  const child = workplace.launch({ ...launch, words: [...launch.words, "--json"], onOutput });
  const silentEnd = child.ended.then((how): Answer => ({ error: { message: how ?? "it ended without an answer" } }));
  const answer = await workplace.unlessFailed(Promise.race([answered.promise, silentEnd]));
  if (answer.error !== undefined) throw refusal(answer.error.message);
  let isStopping = false;
  const ended = child.ended.then((how) => {
    if (how !== null || !isStopping) workplace.fail(failure(`has ended: ${how ?? "something has stopped it"}`, again));
    return how;
  });
  const stop = async (): Promise<void> => {
    isStopping = true;
    child.terminate();
    await workplace.unlessFailed(ended);
    workplace.signal.throwIfAborted();
  };
  return { answer, stop };
}

function advising(name: string, next: string): Refusal {
  return (why) => new CfsError("IO", `the ${name} did not start: ${why}`, { details: { next } });
}

const refusalBySide: Readonly<Record<Side, Refusal>> = {
  old: oldServerFailure,
  new: advising("new server", "check the new drives; an upgrade that resumes needs the same --data"),
};

export async function serveTree(workplace: Workplace, options: TreeOptions): Promise<Running> {
  const { side, program, drives, serverFlags, mountFlags, ...identity } = options;
  const data = drives.flatMap((drive) => ["--data", drive]);
  const serverWords = [...program, "server", "start", ...data, "--listen", "127.0.0.1:0", "--log", "warn", ...serverFlags];
  const server = await start(workplace, { name: `${side} server`, words: serverWords, ...identity }, refusalBySide[side]);
  const flags = ["--foreground", "--no-allow-other", "--no-dev", "--no-suid", "--log-level", "warn", ...mountFlags];
  const mountWords = [...program, "mount", "--server", server.answer.address ?? "", ...flags, workplace.mountpoint(side)];
  const mount = await start(
    workplace,
    { name: `${side} mount`, words: mountWords, env: { CFS_SERVER_USER: String(identity.user?.uid ?? 0) } },
    advising(`${side} mount`, "remove the cause, then try again"),
  );
  return {
    stop: async () => {
      await mount.stop();
      await server.stop();
    },
  };
}
