/**
 * The program behind test/bench/size: runs the steps of test/size on two beds, and compares them.
 */
import { mkdirSync, mkdtempSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { CfsError, formatBytes, formatCount, parseCount, parseDuration, parseSize } from "@cfs/core";
import { rulesVersionMax, rulesVersionMin, shardCountMax } from "@cfs/namespace";
import { Janitor, whyNoMounts } from "@cfs/testkit";
import { builtBed, cloneBed } from "../../size/built-bed.ts";
import type { BuiltBed } from "../../size/built-bed.ts";
import { failOver, firstStart, idle, maintenance, randomRead, start, status } from "../../size/daily-steps.ts";
import { rowOf, tableOf } from "../../size/figures.ts";
import type { Figure } from "../../size/figures.ts";
import { dataBytes, filesPerAlbum, shapeOf } from "../../size/layout.ts";
import type { Shape } from "../../size/layout.ts";
import { catchUp, coldState, disks } from "../../size/other-benches.ts";
import type { BenchScale } from "../../size/other-benches.ts";
import { Progress } from "../../size/progress.ts";
import { forcedQuorum, salvage, tier } from "../../size/rescue-steps.ts";
import type { BedOptions, SizeBed } from "../../size/size-bed.ts";
import { deleteHalf, free, fsck, killedFsck, rebuild } from "../../size/story-steps.ts";
import { yardstick } from "../../size/yardstick.ts";

type Step = (bed: SizeBed, idleMs: number) => Promise<Figure[]>;

const bedSteps: Readonly<Record<string, Step>> = {
  start,
  status,
  idle,
  maintenance,
  "fail-over": failOver,
  read: randomRead,
  yardstick,
  free,
  rebuild,
  delete: deleteHalf,
  fsck,
  "killed-fsck": killedFsck,
  salvage,
  quorum: forcedQuorum,
  tier,
};
const otherSteps = { "catch-up": catchUp, disks, "cold-state": coldState };
const clusterSteps = ["maintenance", "fail-over"];
const stepNames = ["build", ...Object.keys(bedSteps), ...Object.keys(otherSteps)];

const help = `Usage: test/bench/size --data SIZE --files COUNT [OPTION...]

Builds a file system of that size on hollow drives, and one of a tenth. Runs real servers and a
mount on each, and compares what the same steps cost. It needs root.

  --data SIZE       file data, such as 50TB
  --files COUNT     files, such as 20M; at least 8k
  --servers 1|3     each has six drives (default: 1)
  --shards COUNT    default: 256; a small bed should have 4,000 files for each
  --memory SIZE     the --memory of each server
  --rules VERSION   ${rulesVersionMin} builds the state of release 0.3.0, which the first start upgrades
  --hold-upgrade    the servers keep those rules
  --only STEP,...   in this order (default: all); maintenance and fail-over need --servers 3
  --sample COUNT    rebuild, delete and fsck end after so many segments or files (default: all)
  --idle TIME       length of the step idle (default: 1h)
  --patience TIME   a step fails after one wait of this length (default: 2d)
  --keep FOLDER     builds the beds there, or uses those that it has
  --json            prints one JSON object; progress goes to standard error

Steps: ${stepNames.join(" ").replaceAll(/(.{70,}?) /g, "$1\n       ")}

Exit code: 0 all goals are met, 1 a step has failed, 2 wrong usage, 3 a goal is missed.

Examples:
  test/bench/size --data 50TB --files 20M --memory 1GiB --keep /var/tmp/beds --json
  test/bench/size --data 40GB --files 16k --shards 4 --only rebuild,delete,fsck
`;

interface Plan extends BenchScale, Pick<BedOptions, "serverFlags" | "sampleCount"> {
  /** The tenth, and the whole. */
  readonly shapes: readonly Shape[];
  readonly steps: readonly string[];
  readonly idleMs: number;
  readonly keep: string | undefined;
  readonly isJson: boolean;
}

interface Results {
  readonly figures: (Figure & { readonly step: string })[];
  readonly failures: string[];
}

function must(isRight: boolean, problem: string): void {
  if (!isRight) throw new CfsError("INVALID", problem);
}

function readPlan(): Plan {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  const ofBed = { data: text, files: text, servers: text, shards: text, rules: text, keep: text };
  const { values } = parseArgs({
    options: { ...ofBed, memory: text, only: text, sample: text, idle: text, patience: text, "hold-upgrade": flag, json: flag },
  });
  const { data = "", files = "", servers = "1", shards = "256", rules = `${rulesVersionMax}`, memory, only, keep } = values;
  must(data !== "" && files !== "", "--data and --files are needed");
  const rest = { shardCount: parseCount(shards), serverCount: parseCount(servers), rulesVersion: parseCount(rules) };
  must([1, 3].includes(rest.serverCount), "--servers is 1 or 3");
  must(rest.shardCount >= 1 && rest.shardCount <= shardCountMax, `--shards is 1 to ${shardCountMax}`);
  must(rest.rulesVersion >= rulesVersionMin && rest.rulesVersion <= rulesVersionMax, `--rules is ${rulesVersionMin} to ${rulesVersionMax}`);
  const possible = stepNames.filter((name) => rest.serverCount > 1 || !clusterSteps.includes(name));
  const steps = only?.split(",") ?? possible;
  for (const name of steps)
    must(possible.includes(name), stepNames.includes(name) ? `${name} needs --servers 3` : `there is no step ${name}`);
  const [idleMs, patienceMs] = [parseDuration(values.idle ?? "1h"), parseDuration(values.patience ?? "2d")];
  must(patienceMs >= 1_000 && patienceMs <= 20 * 86_400_000, "--patience is 1s to 20d");
  must(!steps.includes("idle") || (idleMs >= 1_000 && idleMs < patienceMs), "--idle is at least 1s, and less than --patience");
  const [fileCount, memoryBytes] = [parseCount(files), memory === undefined ? null : parseSize(memory)];
  const serverFlags = [
    ...(memoryBytes === null ? [] : ["--memory", `${memoryBytes}`]),
    ...(values["hold-upgrade"] ? ["--hold-upgrade"] : []),
  ];
  const shapes = [10, 1].map((divisor) => shapeOf(parseSize(data) / divisor, fileCount / divisor, rest));
  const sample = values.sample === undefined ? null : { sampleCount: parseCount(values.sample) };
  must(sample === null || (sample.sampleCount >= 100 && sample.sampleCount <= 200_000), "--sample is 100 to 200k");
  return { ...sample, shapes, fileCount, memoryBytes, steps, idleMs, patienceMs, serverFlags, keep, isJson: values.json ?? false };
}

const messageOf = (reason: unknown): string => (reason instanceof Error ? reason.message : String(reason));

/** Figures are told at once too, because a run can take a day. False if the step has failed. */
async function record(results: Results, { say }: Progress, step: string, work: () => Promise<Figure[]>): Promise<boolean> {
  try {
    for (const figure of await work()) {
      results.figures.push({ step, ...figure });
      say(`${step}: ${figure.name}: ${Number(figure.value.toFixed(2))} ${figure.unit}`);
    }
    return true;
  } catch (reason) {
    results.failures.push(`${step}: ${messageOf(reason)}`);
    say(`${step} has FAILED: ${messageOf(reason)}`);
    return false;
  }
}

async function measure(plan: Plan, shape: Shape, top: string): Promise<Results & { readonly built: BuiltBed }> {
  const name = `${formatCount(shape.albumCount * filesPerAlbum)} files`;
  const progress = new Progress((line) => process.stderr.write(`${name}: ${line}\n`));
  const options = { ...plan, progress, folder: join(top, `bed-${Object.values(shape).join("-")}`) };
  const built = await builtBed(shape, options);
  const results: Results = { figures: [], failures: [] };
  const isWanted = (step: string): boolean => step in bedSteps && (step !== "yardstick" || shape === plan.shapes.at(-1));
  const waiting = plan.steps.filter(isWanted).map((step) => [step, bedSteps[step] as Step] as const);
  // After a failure, the other steps get a new clone.
  while (waiting.length > 0) {
    await using bed = cloneBed(built, options);
    const isFirst = results.figures.length === 0;
    if (isFirst && !(await record(results, progress, "first start", () => firstStart(bed)))) waiting.length = 0;
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const [step, run] = next;
      const work = async (): Promise<Figure[]> => {
        if (bed.running.length === 0) await bed.start().then(() => bed.settle());
        return run(bed, plan.idleMs);
      };
      const isGood = await record(results, progress, step, work);
      if (!isGood) progress.say(bed.logs);
      if (!isGood || bed.isSpent) break;
    }
  }
  return { built, figures: results.figures, failures: results.failures.map((failure) => `${name}: ${failure}`) };
}

async function measureOthers(plan: Plan): Promise<Results> {
  const progress = new Progress((line) => process.stderr.write(`${line}\n`));
  const results: Results = { figures: [], failures: [] };
  for (const [step, run] of Object.entries(otherSteps).filter(([name]) => plan.steps.includes(name))) {
    using _ticks = setInterval(() => progress.show(step), 1_000);
    await record(results, progress, step, () => run(plan));
  }
  return results;
}

function bedText({ shape, recordCount, stateBytes, cpuSec }: BuiltBed): string {
  const content = `${formatBytes(shape.albumCount * shape.segmentsPerAlbum * dataBytes)} in ${formatCount(shape.albumCount * filesPerAlbum)} files`;
  return `${content}: ${formatCount(recordCount)} records in ${formatBytes(stateBytes)}, generated in ${cpuSec.toFixed(1)} s of CPU time\n`;
}

async function compare(plan: Plan): Promise<number> {
  if (plan.keep !== undefined) mkdirSync(plan.keep, { recursive: true });
  const top = realpathSync(plan.keep ?? mkdtempSync(join(tmpdir(), "cfs-size-")));
  await using stack = new AsyncDisposableStack();
  if (plan.keep === undefined) stack.adopt(new Janitor(top), async (janitor) => void (await janitor.clean()));
  const runs = [];
  if (!plan.steps.every((step) => step in otherSteps)) for (const shape of plan.shapes) runs.push(await measure(plan, shape, top));
  const [[tenth, whole], others] = [runs, await measureOthers(plan)];
  const rows = [...(whole?.figures ?? []), ...others.figures].map((figure) =>
    rowOf(figure.step, figure, tenth?.figures.find(({ step, name }) => step === figure.step && name === figure.name)?.value ?? null),
  );
  const [beds, failures] = [runs.map(({ built }) => built), [...runs, others].flatMap((run) => run.failures)];
  const lines = [...beds.map(bedText), rows.length > 0 ? tableOf(rows) : "", ...failures.map((one) => `FAILED ${one.split("\n")[0]}\n`)];
  process.stdout.write(plan.isJson ? `${JSON.stringify({ beds, figures: rows, failures }, null, 2)}\n` : lines.join(""));
  return failures.length > 0 ? 1 : rows.some(({ isMet }) => isMet === false) ? 3 : 0;
}

async function main(): Promise<number> {
  let plan: Plan | null = null;
  try {
    plan = readPlan();
    const obstacle = whyNoMounts();
    if (obstacle !== null) throw new Error(obstacle);
    return await compare(plan);
  } catch (reason) {
    process.stderr.write(`size: ${messageOf(reason)}\n${plan === null ? "  see: test/bench/size --help\n" : ""}`);
    return plan === null ? 2 : 1;
  }
}

if (process.argv.includes("--help")) process.stdout.write(help);
else process.exitCode = await main();
