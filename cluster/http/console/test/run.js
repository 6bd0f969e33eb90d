// Runs the unit tests. They are bundled first, because the sources use JSX and omit file extensions.

import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { buildSync } from "esbuild";

const outdir = mkdtempSync(join(tmpdir(), "console-tests-"));
try {
  buildSync({ entryPoints: ["test/*.test.js"], outdir, bundle: true, platform: "node" });
  const files = readdirSync(outdir).map((name) => join(outdir, name));
  const options = ["--test", "--test-reporter=spec"];
  const { status } = spawnSync(process.execPath, [...options, ...files], { stdio: "inherit" });
  process.exitCode = status ?? 1;
} finally {
  rmSync(outdir, { recursive: true });
}
