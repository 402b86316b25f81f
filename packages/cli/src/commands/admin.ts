/** `cfs admin`: what an operator asks of a server: status, drives, scrub, shutdown. */
import type { Command } from "commander";
import { type ServerFlags, serverOption, withAdmin } from "../admin/admin-client.ts";
import { flag, formatAddress, parseDuration, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { untilServerEnded } from "../server/server-end.ts";
import { adminAuditCommand } from "./admin-audit.ts";
import { adminAuthorityCommand } from "./admin-authority.ts";
import { adminLsCommand, adminVersionsCommand } from "./admin-browse.ts";
import { adminCacheCommand } from "./admin-cache.ts";
import { adminClientCommand } from "./admin-client.ts";
import { adminBucketCommand } from "./admin-bucket.ts";
import { adminGatewayCommand, adminHostCommand, adminVolumeCommand } from "./admin-fleet.ts";
import { adminDashboardCommand } from "./admin-dashboard.ts";
import { adminDiscardCommand } from "./admin-discard.ts";
import { adminDriveCommand } from "./admin-drive.ts";
import { adminEncryptionCommand } from "./admin-encryption.ts";
import { adminEventsCommand } from "./admin-events.ts";
import { adminFiguresCommand, adminSpaceCommand } from "./admin-figures.ts";
import { adminIndexCommand } from "./admin-index.ts";
import { adminFeedCommand, adminWebhookCommand } from "./admin-feed.ts";
import { adminKeyCommand } from "./admin-key.ts";
import { adminKmsCommand } from "./admin-kms.ts";
import { adminMaintenanceCommand } from "./admin-maintenance.ts";
import { adminNodeCommand } from "./admin-node.ts";
import { adminFindCommand, adminQueryCommand, adminStaleCommand } from "./admin-query.ts";
import { adminPlanCommand } from "./admin-plan.ts";
import { adminIssuerCommand } from "./admin-issuer.ts";
import { adminLoginProviderCommand } from "./admin-login-provider.ts";
import { adminNotifyCommand } from "./admin-notify.ts";
import { adminOriginCommand } from "./admin-origin.ts";
import { adminPersonCommand } from "./admin-person.ts";
import { adminPrincipalCommand } from "./admin-principal.ts";
import { adminPreviewCommand } from "./admin-preview.ts";
import { adminQuotaCommand } from "./admin-quota.ts";
import { adminRateCommand } from "./admin-rate.ts";
import { adminRebalanceCommand } from "./admin-rebalance.ts";
import { adminSafetyCommand } from "./admin-safety.ts";
import { adminReduceCommand } from "./admin-reduce.ts";
import { adminRestoreCommand } from "./admin-restore.ts";
import { adminRetentionCommand } from "./admin-retention.ts";
import { adminScrubCommand } from "./admin-scrub.ts";
import { adminSiteCommand } from "./admin-site.ts";
import { adminSnapshotCommand } from "./admin-snapshot.ts";
import { adminStatusCommand } from "./admin-status.ts";
import { adminTenantCommand } from "./admin-tenant.ts";
import { adminDrillCommand, adminTierCommand } from "./admin-tier.ts";
import { adminTimeCommand } from "./admin-time.ts";
import { adminUpgradeCommand } from "./admin-upgrade.ts";
import { adminTokenCommand } from "./admin-token.ts";
import { adminTrashCommand } from "./admin-trash.ts";
import { adminWorkersCommand } from "./admin-workers.ts";
import { newCommand } from "./command.ts";
import { adminTopDirsCommand, adminTopUsersCommand } from "./du.ts";

interface ShutdownFlags extends ServerFlags {
  readonly grace: number;
  readonly wait: boolean;
}

/** Beyond the grace: what is under way is finished, the state is written to its drives. */
const stopTimeoutMs = 60_000;

export async function runShutdown({ server, grace, wait }: ShutdownFlags, ui: Ui): Promise<void> {
  if (server.others.length > 0) throw new UsageError("name one server to stop, not several");
  const reply = await withAdmin(server, ui, (admin) => admin.shutdown({ graceMs: grace }));
  if (wait) await untilServerEnded(server, reply, grace + stopTimeoutMs, ui.signal);
  ui.result({ server: formatAddress(server), isStopped: wait }, () => {
    ui.print(`${formatAddress(server)} ${wait ? "has stopped" : "is stopping"}`);
  });
}

function adminShutdownCommand(ui: Ui): Command {
  return newCommand({
    name: "shutdown",
    description: "stop a server; all acknowledged data is on the drives",
    examples: [
      ["cfs admin shutdown", "returns when the server has ended; mounts wait until it is back"],
      ["cfs admin shutdown --grace 5s --no-wait", "stops the server in five seconds and returns at once"],
    ],
  })
    .option("--grace <duration>", "the time that mounts have to finish", flag(parseDuration), 0)
    .option("--no-wait", "return at once, before the server has ended")
    .action(async (flags: ShutdownFlags) => runShutdown(flags, ui));
}

/** For the commands that ask a server. One that has the flag passes it on to its own. */
function addServerOption(command: Command): void {
  if (command.options.some(({ long }) => long === "--server")) return;
  if (command.commands.length === 0) command.addOption(serverOption());
  for (const child of command.commands) addServerOption(child);
}

export function adminCommand(ui: Ui, ended: Ended): Command {
  const admin = newCommand({
    name: "admin",
    description: "manage drives, snapshots, quotas, buckets, mail and access",
    examples: [
      ["cfs admin status", "health, drives, capacity"],
      ["cfs admin drive list", "the drives and their state"],
      ["cfs admin scrub", "read and verify everything"],
    ],
  })
    .addCommand(adminStatusCommand(ui, ended))
    .addCommand(adminDashboardCommand(ui))
    .addCommand(adminEventsCommand(ui))
    .addCommand(adminNotifyCommand(ui, ended))
    .addCommand(adminSpaceCommand(ui))
    .addCommand(adminFiguresCommand(ui))
    .addCommand(adminNodeCommand(ui, ended))
    .addCommand(adminMaintenanceCommand(ui, ended))
    .addCommand(adminDriveCommand(ui, ended))
    .addCommand(adminEncryptionCommand(ui, ended))
    .addCommand(adminPreviewCommand(ui))
    .addCommand(adminRebalanceCommand(ui, ended))
    .addCommand(adminSafetyCommand(ui))
    .addCommand(adminTimeCommand(ui))
    .addCommand(adminUpgradeCommand(ui))
    .addCommand(adminWorkersCommand(ui, ended))
    .addCommand(adminQuotaCommand(ui))
    .addCommand(adminRateCommand(ui))
    .addCommand(adminReduceCommand(ui, ended))
    .addCommand(adminScrubCommand(ui, ended))
    .addCommand(adminSnapshotCommand(ui, ended))
    .addCommand(adminTenantCommand(ui))
    .addCommand(adminKeyCommand(ui))
    .addCommand(adminKmsCommand(ui))
    .addCommand(adminTrashCommand(ui, ended))
    .addCommand(adminLsCommand(ui))
    .addCommand(adminVersionsCommand(ui))
    .addCommand(adminRestoreCommand(ui))
    .addCommand(adminRetentionCommand(ui))
    .addCommand(adminCacheCommand(ui))
    .addCommand(adminDiscardCommand(ui))
    .addCommand(adminTopUsersCommand(ui))
    .addCommand(adminTopDirsCommand(ui))
    .addCommand(adminFindCommand(ui))
    .addCommand(adminStaleCommand(ui))
    .addCommand(adminQueryCommand(ui))
    .addCommand(adminIndexCommand(ui, ended))
    .addCommand(adminFeedCommand(ui))
    .addCommand(adminWebhookCommand(ui))
    .addCommand(adminSiteCommand(ui, ended))
    .addCommand(adminTierCommand(ui, ended))
    .addCommand(adminDrillCommand(ui, ended))
    .addCommand(adminOriginCommand(ui, ended))
    .addCommand(adminClientCommand(ui))
    .addCommand(adminHostCommand(ui))
    .addCommand(adminGatewayCommand(ui))
    .addCommand(adminVolumeCommand(ui))
    .addCommand(adminBucketCommand(ui))
    .addCommand(adminTokenCommand(ui))
    .addCommand(adminPrincipalCommand(ui))
    .addCommand(adminIssuerCommand(ui))
    .addCommand(adminLoginProviderCommand(ui))
    .addCommand(adminPersonCommand(ui))
    .addCommand(adminAuthorityCommand(ui))
    .addCommand(adminAuditCommand(ui, ended))
    .addCommand(adminShutdownCommand(ui));
  addServerOption(admin);
  return admin.addCommand(adminPlanCommand(ui));
}
