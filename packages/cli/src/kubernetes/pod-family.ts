/**
 * The kubelet and Services reach a pod at its first address, which may be one of IPv6. A chart
 * cannot know that, and [::] fails on a node without IPv6. So it says 0.0.0.0, and sets CFS_POD_IP.
 */
export function inPodFamily(args: readonly string[], podAddress: string = ""): string[] {
  return args.map((word) => (podAddress.includes(":") ? word.replace(/^(--(?:listen|http|probes)=)0\.0\.0\.0:/, "$1[::]:") : word));
}
