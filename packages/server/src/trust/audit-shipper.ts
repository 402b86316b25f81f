/**
 * Copies the audit log of this node into the first shard, so that it survives the loss of the node.
 * The copy also shows when somebody has cut or rewritten the files on all drives.
 */
import type { AuditLog } from "./audit-log.ts";
import type { ClusterTrust } from "./cluster-trust.ts";

const linesPerCommand = 100;

/** Sends the next lines that the cluster lacks. After a failure the next call sends them again. */
export async function shipAudit(audit: Pick<AuditLog, "linesAfter">, cluster: ClusterTrust): Promise<void> {
  const node = cluster.secrets.nodeId;
  if (!cluster.book.enrolments.has(node)) return;
  const after = cluster.book.audited.get(node) ?? 0;
  const lines = await audit.linesAfter(after, linesPerCommand);
  if (lines.length > 0) await cluster.change({ kind: "audit", node, after, lines });
}
