/** `pnpm dashboard`: builds the files of the dashboard. A server reads them when it starts. */
import { buildDashboard } from "./package/dashboard.ts";

await buildDashboard();
