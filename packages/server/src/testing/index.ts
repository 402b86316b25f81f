/** The parts with which a test puts the admin calls and the dashboard on a simulated engine. */
export { ownCalls } from "../admin/own-calls.ts";
export { Waits } from "../admin/waits.ts";
export { linkHandlers } from "../dashboard/links.ts";
export { readPageFiles } from "../dashboard/page-files.ts";
export { SignIns } from "../dashboard/sign-ins.ts";
export { DashboardSite } from "../dashboard/site.ts";
export { RestoreHost } from "../files/restore-host.ts";
export { HttpServer } from "../http/http-server.ts";
export { NodeInsight } from "../insight/node-insight.ts";
export { ScrubRuns } from "../admin/scrub-runs.ts";
export { withPagedReplies } from "../lists/paged-replies.ts";
export { openService } from "../service.ts";
