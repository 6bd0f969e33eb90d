import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type ApiError, call, hasToken, queryAsText, send, toApiError, urlOf } from "../api/client";
import type { Column, FileEntry, Row } from "../api/types";
import { Failure, Panel, PollFailure } from "../components/parts";
import { Table } from "../components/table";
import { download } from "../download";
import { bytes, time } from "../format";
import { usePoll } from "../poll";
import { link } from "../route";
import { ResultTable } from "./sql/result-view";

const PREVIEW_BYTES = 32 * 1024;
const PREVIEW_ROWS = 50;

export function FilesPage({ parameters }: { parameters: URLSearchParams }): JSX.Element {
  const [path, after, file] = [
    parameters.get("path") ?? "/",
    parameters.get("after") ?? "",
    parameters.get("file"),
  ];
  const { data, error } = usePoll(
    (signal) =>
      call<{ entries: FileEntry[]; has_more: boolean }>("files", {
        query: { path, after },
        signal,
      }),
    [path, after],
    { intervalMs: 3000 },
  );
  const folders = path.split("/").filter(Boolean);
  const target = (it: FileEntry): string =>
    link("files", it.is_directory ? { path: it.path } : { path, after, file: it.path });
  return (
    <>
      <h1>
        <a href={link("files")}>SDFS</a>
        {folders.map((name, index) => (
          <>
            {" "}
            /{" "}
            <a href={link("files", { path: `/${folders.slice(0, index + 1).join("/")}` })}>
              {name}
            </a>
          </>
        ))}
      </h1>
      <PollFailure error={error} />
      <div class={file ? "columns" : ""}>
        <div class="panel">
          <Table
            label="Files"
            rows={data?.entries}
            keyOf={(it) => `${it.path} ${it.is_directory}`}
            empty="The directory is empty."
            columns={[
              [
                "Name",
                (it) => (
                  <>
                    {it.is_system && !it.is_directory ? (
                      it.name
                    ) : (
                      <a href={target(it)}>
                        {it.name}
                        {it.is_directory && "/"}
                      </a>
                    )}
                    {it.is_system && <span class="muted"> system data</span>}
                  </>
                ),
                "wrap",
              ],
              ["Size", (it) => bytes(it.size), "number"],
              ["Modified (UTC)", (it) => time(it.modified_ms)],
            ]}
          />
          {data?.has_more && (
            <p class="empty">
              <a href={link("files", { path, after: data.entries.at(-1)?.name ?? "" })}>
                Next files
              </a>
            </p>
          )}
        </div>
        {file && <Preview key={file} path={file} />}
      </div>
    </>
  );
}

type Content = { text: string; isCut: boolean } | { columns: Column[]; rows: Row[] } | "binary";

async function preview(path: string, signal: AbortSignal): Promise<Content> {
  if (/\.(parquet|(csv|jsonl?)\.(gz|zst))$/.test(path)) {
    const sql = `SELECT * FROM 'sdfs://${path.replaceAll("'", "''")}' LIMIT ${PREVIEW_ROWS}`;
    return queryAsText(sql, signal);
  }
  const response = await send("files/content", {
    query: { path, limit: PREVIEW_BYTES + 1 },
    signal,
  });
  const content = new Uint8Array(await response.arrayBuffer());
  if (content.includes(0)) return "binary";
  return {
    text: new TextDecoder().decode(content.subarray(0, PREVIEW_BYTES)),
    isCut: content.length > PREVIEW_BYTES,
  };
}

/** Saves a file. A link cannot carry a token, so with one the file passes through the page. */
async function saveFile(path: string, name: string, isEscaped: boolean): Promise<void> {
  const query = { path, escape_formulas: isEscaped || undefined };
  // The server may refuse to escape a file, and the page then shows the reason.
  const isLink = !hasToken() && !isEscaped;
  download(
    name,
    isLink ? urlOf("files/content", query) : await (await send("files/content", { query })).blob(),
  );
}

function Preview({ path }: { path: string }): JSX.Element {
  const { data, error } = usePoll((signal) => preview(path, signal), [path], { intervalMs: null });
  const [failure, setFailure] = useState<ApiError>();
  const name = path.split("/").at(-1) ?? "";
  const save = (isEscaped: boolean): void =>
    void saveFile(path, name, isEscaped).catch((it: unknown) => setFailure(toApiError(it)));
  const isCsv = /\.[ct]sv$/i.test(name);
  const buttons = (
    <>
      <button onClick={() => save(isCsv)}>Download</button>{" "}
      {isCsv && (
        <button title="A spreadsheet may run its cells as formulas." onClick={() => save(false)}>
          Save unescaped
        </button>
      )}
    </>
  );
  return (
    <Panel title={name} note={buttons}>
      <Failure error={failure ?? error} />
      {data === "binary" && <p class="empty">This file is not text.</p>}
      {typeof data === "object" && "text" in data && (
        <>
          <pre tabIndex={0}>{data.text}</pre>
          {data.isCut && <p class="empty">This is the first {bytes(PREVIEW_BYTES)}.</p>}
        </>
      )}
      {typeof data === "object" && "rows" in data && (
        <>
          <ResultTable {...data} />
          {data.rows.length === PREVIEW_ROWS && (
            <p class="empty">These are the first {PREVIEW_ROWS} rows.</p>
          )}
        </>
      )}
    </Panel>
  );
}
