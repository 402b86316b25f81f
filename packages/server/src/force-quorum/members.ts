/** Who belongs to the repaired cluster: its tables of nodes and drives, and its certificates. */
import { randomBytes } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { ChangeTrust, DriveRecord, KvState, NodeRecord, Superblock } from "@cfs/namespace";
import { createAuthority, createRequest, mapEpochAfterRepair } from "@cfs/trust";
import type { NodeSecrets } from "@cfs/trust";
import { applyOffline } from "../remains/open-transactions.ts";
import { ClusterTrust } from "../trust/cluster-trust.ts";
import type { Found } from "./others.ts";
import type { OwnSurvivor } from "./own-survivor.ts";

/**
 * All other nodes and drives count as removed, and their numbers are never used again. Drains and
 * maintenance end, because the survivors must do all the work. The first one leads the repair.
 */
export function tablesOf(
  { nodes, drives, mapEpoch }: Superblock,
  survivors: readonly Found[],
): Pick<Superblock, "nodes" | "drives" | "mapEpoch"> {
  for (const { node, nodeId } of survivors.map(({ greeting }) => greeting)) {
    if (nodes.length === 0 || nodes.some(({ id, state }) => id === nodeId && state !== "removed")) continue;
    throw new CfsError("NOT_PERMITTED", `server ${node} is no member of the cluster any more`, {
      details: { next: "repair without it; for its files see: cfs salvage --help" },
    });
  }
  const present = new Set(survivors.flatMap(({ greeting }) => greeting.driveIds));
  return {
    mapEpoch: mapEpochAfterRepair(mapEpoch, survivors[0]?.greeting.node ?? 0),
    nodes: nodes.map(({ maintenanceUntilSec: _ended, ...node }): NodeRecord => {
      const found = survivors.find(({ greeting }) => greeting.nodeId === node.id);
      return { ...node, address: found?.address ?? node.address, state: found === undefined ? "removed" : "ok" };
    }),
    drives: drives.map((drive): DriveRecord => ({
      ...drive,
      state: present.has(drive.id) && drive.state !== "removed" ? "ok" : "removed",
    })),
  };
}

/** Tokens go too, because the lost servers may have seen their use. */
export function revokeOthers(state: KvState, survivors: readonly Found[], nowSec: number): void {
  const book = state.trust();
  book.tokens.clear();
  for (const one of book.enrolments.values())
    if (one.role === "node" && survivors.every(({ greeting }) => greeting.nodeId !== one.id))
      book.enrolments.set(one.id, { ...one, revokedSec: one.revokedSec ?? nowSec });
  state.setTrust(book);
}

/**
 * Without the secret of the authority nobody could join, and all certificates would run out.
 * Returns the new secrets of each survivor, by its number.
 */
export async function replaceAuthority(own: OwnSurvivor, state: KvState, survivors: readonly Found[]): Promise<Map<number, NodeSecrets>> {
  const { clock, random } = own.parts;
  const { clusterId, nodeId } = own.drives;
  const before = state.trust();
  state.setTrust({ ...before, enrolments: new Map(), accessKeys: new Map(), keyring: null });
  const authority = await createAuthority(random, clusterId, clock.wallTime().sec);
  const authorityKey = await own.authority.seal(authority.key);
  const draft = {
    version: 1,
    clusterId,
    nodeId,
    key: "",
    certificate: "",
    authorities: [authority.certificate],
    authorityKey,
    gossipKey: randomBytes(32).toString("base64"),
  };
  const log = {
    book: state.trust(),
    auditLine: () => null,
    run: async (command: ChangeTrust) => ({ errno: applyOffline(state, command) }),
  };
  const trust = new ClusterTrust({ log, clock, random, addresses: () => [] }, draft, own.authority);
  // With a keyring in the log, a survivor also starts with an outdated secret in its home.
  await trust.setKeyring(trust.label, trust.keyring);
  const secrets = new Map<number, NodeSecrets>();
  for (const { node, nodeId: id } of survivors.map(({ greeting }) => greeting)) {
    const { key, request } = await createRequest();
    const { certificate } = await trust.admit(
      { role: "node", id, grants: [] },
      before.enrolments.get(id)?.name ?? `server ${node}`,
      request,
    );
    secrets.set(node, { ...draft, nodeId: id, key, certificate });
  }
  return secrets;
}
