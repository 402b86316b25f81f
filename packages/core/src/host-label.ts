/** The label that `cfs setup` gives all nodes of a host with several (docs/adr/0084-hosts.md). */
const prefix = "host=";

export function hostLabel(name: string): string {
  return prefix + name;
}

/** A node without the label has its host to itself. */
export function hostNameOf({ labels }: { readonly labels: readonly string[] }): string | undefined {
  return labels.findLast((label) => label.startsWith(prefix))?.slice(prefix.length);
}

export function hostCountOf(nodes: readonly { readonly labels: readonly string[] }[]): number {
  return new Set(nodes.map((node) => hostNameOf(node) ?? node)).size;
}
