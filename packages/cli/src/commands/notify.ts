/** `cfs admin notify` and `cfs pool notify`: who hears of troubles. */
import type { NoticeListReply } from "@cfs/api";
import { counted, shownMoment, shownText } from "@cfs/core";
import type { PoolNoticeCalls } from "@cfs/pool";
import type { Command } from "commander";
import { exitCodes } from "../exit.ts";
import { type NoticeFlags, noticeRequest, withNoticeFlags } from "../input/notice-flags.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

/** Makes one call at the cluster or the pool that the flags name. */
export type AskNotices<Flags> = (flags: Flags, call: (calls: PoolNoticeCalls) => Promise<NoticeListReply>) => Promise<NoticeListReply>;

function printTargets({ targets }: NoticeListReply, words: string, ui: Ui): void {
  if (targets.length === 0) return ui.print(`nobody gets notices; see: ${words} add --help`);
  const rows = targets.map(({ name, kind, address, sentMs, error, waitingCount }) => {
    const waiting = waitingCount === 0 ? "" : `, ${counted(waitingCount, "notice waits", "notices wait")}`;
    return [
      name,
      kind,
      shownText(address),
      sentMs === 0 ? "never" : shownMoment(sentMs),
      error === "" ? ui.paint("green", `ok${waiting}`) : ui.paint("red", `fails${waiting}`),
    ];
  });
  ui.table(["name", "kind", "to", "last sent", "state"], rows);
  for (const { name, error } of targets) if (error !== "") ui.print(`${ui.paint("red", "!")} ${name}: ${shownText(error)}`);
}

function testText({ targets }: NoticeListReply, name: string): string {
  const { kind, address = name } = targets.find((one) => one.name === name) ?? {};
  return shownText(`sent a ${kind === "heartbeat" ? kind : "test message"} to ${address}`);
}

export function notifyCommand<Flags>(group: "admin" | "pool", ask: AskNotices<Flags>, ui: Ui, ended: Ended): Command {
  const words = `cfs ${group} notify`;
  const examples = [
    [`${words} add ops --mail ops@example.org --smtp smtps://mail.example.org`, "for a login: --user, --password-file"],
    [`${words} add chat --webhook-file slack.url`, "keeps the URL out of the shell's history"],
    [`${words} add alive --heartbeat https://watch.example.org/cfs`, "that service warns when the calls end"],
  ] as const;
  const add = withNoticeFlags(newCommand({ name: "add", description: "send a test to a new target, and add it if that works", examples }))
    .argument("<name>", "letters, digits, and . _ -")
    .action(async (name: string, flags: Flags & NoticeFlags) => {
      const request = await noticeRequest(name, flags, ui.signal);
      const reply = await ask(flags, (calls) => calls.noticeAdd(request));
      ui.result(reply, () => ui.print(`added ${name}, and ${testText(reply, name)}`));
    });
  if (group === "admin") add.option("--dashboard <url>", "where links lead (default: the --http of the server that sends)");
  const list = newCommand({
    name: "list",
    description: "show the targets, and why one fails",
    examples: [[`${words} list`, "the exit code is 3 if one fails"]],
  }).action(async (flags: Flags) => {
    const reply = await ask(flags, (calls) => calls.noticeList());
    ui.result(reply, () => printTargets(reply, words, ui));
    if (reply.targets.some(({ error }) => error !== "")) ended.exitCode = exitCodes.unhealthy;
  });
  const test = newCommand({
    name: "test",
    description: "send a test message now",
    examples: [[`${words} test ops`, "a failure names its cause"]],
  })
    .argument("<name>", `as in ${words} list`)
    .action(async (name: string, flags: Flags) => {
      const reply = await ask(flags, (calls) => calls.noticeTest({ name }));
      ui.result(reply, () => ui.print(testText(reply, name)));
    });
  const remove = newCommand({
    name: "remove",
    description: "stop sending to a target",
    examples: [[`${words} remove ops`, "notices that wait are not sent"]],
  })
    .argument("<name>", `as in ${words} list`)
    .action(async (name: string, flags: Flags) => {
      ui.result(await ask(flags, (calls) => calls.noticeRemove({ name })), () => ui.print(`removed the target ${name}`));
    });
  const notify = newCommand({ name: "notify", description: "get a mail or a webhook when a trouble begins and ends", examples });
  return notify.addCommand(add).addCommand(list).addCommand(test).addCommand(remove);
}
