// Builds dist/, which the program embeds. With --check, it fails if dist/ is out of date.

import { mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import process from "node:process";
import { gzipSync } from "node:zlib";
import { buildSync } from "esbuild";

const COMPRESSED_BYTES_MAX = 300_000;

const { outputFiles, metafile } = buildSync({
  entryPoints: { console: "src/main.tsx" },
  outdir: "dist",
  bundle: true,
  minify: true,
  format: "esm",
  target: "es2022",
  legalComments: "none",
  metafile: true,
  write: false,
});

/** Returns the licenses of the packages in the bundle. */
function licenses() {
  const folders = Object.keys(metafile.inputs).flatMap(
    (path) => /^node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
  );
  const texts = [...new Set(folders)].sort().map((folder) => {
    const file = readdirSync(folder).find((name) => /^licen[sc]e/i.test(name));
    return `${folder.replace("node_modules/", "")}\n\n${readFileSync(`${folder}/${file}`, "utf8")}`;
  });
  return texts.join("\n\n");
}

const files = {
  ...Object.fromEntries(outputFiles.map((file) => [basename(file.path), file.text])),
  "index.html": readFileSync("src/index.html", "utf8"),
  "icon.svg": readFileSync("src/icon.svg", "utf8"),
  "licenses.txt": licenses(),
};
const problems = [];
mkdirSync("dist", { recursive: true });
for (const [name, text] of Object.entries(files)) {
  if (!process.argv.includes("--check")) {
    writeFileSync(`dist/${name}`, text);
  } else if (readFileSync(`dist/${name}`, "utf8") !== text) {
    problems.push(`dist/${name} is out of date: run \`npm run build\``);
  }
}
const bytes = Object.values(files).reduce((sum, text) => sum + gzipSync(text).length, 0);
if (bytes > COMPRESSED_BYTES_MAX) problems.push(`the limit is ${COMPRESSED_BYTES_MAX} bytes`);
process.stdout.write([`the console has ${bytes} bytes compressed`, ...problems, ""].join("\n"));
process.exitCode = problems.length > 0 ? 1 : 0;
