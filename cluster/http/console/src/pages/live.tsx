// The first page: a small table or chart for each materialized view.
//
// The tiles poll. A subscription would load all rows of a view of any size, and would hold one of
// the six connections that a browser opens to a host.

import type { JSX } from "preact";
import { type Relation, loadRelations } from "../api/catalog";
import { queryAsText } from "../api/client";
import type { Column, Row } from "../api/types";
import { Chart } from "../components/chart";
import { Badge, PollFailure } from "../components/parts";
import { isAboutLateRows } from "../components/status";
import { count, duration, identifier, plural } from "../format";
import { usePoll } from "../poll";
import { link } from "../route";
import { useIsVisible } from "../visible";
import { chartOf } from "./sql/chart-data";
import { isNumeric, isTime, sorted } from "./sql/result";
import { ResultTable } from "./sql/result-view";
import { RelationLink } from "./tables/parts";

const TILES_PER_PAGE = 6;
const TILE_ROWS_MAX = 200;
const TILE_BARS_MAX = 12;

interface Sample {
  columns: Column[];
  rows: Row[];
  warnings: string[];
}

export function LivePage({ page }: { page: number }): JSX.Element {
  const { data, error } = usePoll(loadRelations, [], { intervalMs: 2000 });
  const views = data?.filter((it) => it.kind === "materialized view");
  const pages = Math.ceil((views?.length ?? 0) / TILES_PER_PAGE);
  const shown = Math.max(Math.min(page, pages), 1);
  return (
    <>
      <div class="toolbar">
        <h1>Live views</h1>
        <span class="spacer" />
        {shown > 1 && <a href={link("live", { page: String(shown - 1) })}>Previous</a>}
        {pages > 1 && (
          <span class="muted">
            page {shown} of {pages}
          </span>
        )}
        {shown < pages && <a href={link("live", { page: String(shown + 1) })}>Next</a>}
      </div>
      <PollFailure error={error} />
      {views?.length === 0 && (
        <p class="panel empty">
          There are no materialized views. Create one on <a href={link("sql")}>the SQL page</a>, and
          its rows appear here.
        </p>
      )}
      <div class="tiles">
        {views?.slice((shown - 1) * TILES_PER_PAGE, shown * TILES_PER_PAGE).map((view) => (
          <Tile key={view.name} view={view} />
        ))}
      </div>
    </>
  );
}

function Tile({ view: { name, comment, status } }: { view: Relation }): JSX.Element {
  const isBuilding = status?.state === "building";
  const isActive = useIsVisible() && !isBuilding;
  const { data, error } = usePoll<Sample | undefined>(
    async (signal) => (isActive ? inTurn(() => loadSample(name, signal)) : undefined),
    [name, isActive],
    { intervalMs: 500 },
  );
  return (
    <section
      class={data?.rows.length === 0 ? "panel tile unfilled" : "panel tile"}
      aria-label={name}
    >
      <div class="panel-title">
        <h2 class="clipped">
          <RelationLink name={name} />
        </h2>
        <span class="muted number">
          {data && sizeOf(data)}
          {data && status?.lag_ms != null && ` · ${duration(status.lag_ms)} behind`}
        </span>
        {status && <Badge state={status.state} />}
      </div>
      <div class="tile-content">
        {status?.error && <div class="notice bad">{status.error}</div>}
        <PollFailure error={error} />
        {data?.warnings.filter(isAboutLateRows).map((warning) => (
          <div class="notice warn">{warning}</div>
        ))}
        {data && <Rows name={name} {...data} />}
        {!data && !error && <p class="empty">{isBuilding ? "No rows yet." : "Loading…"}</p>}
      </div>
      {comment && (
        <p class="empty clipped" title={comment}>
          {comment}
        </p>
      )}
    </section>
  );
}

/** Draws a chart if the rows are a series in time or one number for each label, or else a table. */
function Rows({ name, columns, rows }: Sample & { name: string }): JSX.Element {
  const isBars =
    columns.length === 2 && columns.filter(isNumeric).length === 1 && rows.length <= TILE_BARS_MAX;
  const chart = rows.length > 1 && (columns.some(isTime) || isBars) && chartOf(columns, rows);
  return typeof chart === "object" && chart.x.values.length > 1 ? (
    <Chart label={name} height={215} data={chart} />
  ) : (
    <ResultTable label={name} columns={columns} rows={rows} subject={identifier(name)} />
  );
}

function sizeOf({ columns, rows }: Sample): string {
  if (rows.length < TILE_ROWS_MAX) return plural(rows.length, "row");
  return `${columns.some(isTime) ? "the newest" : "the first"} ${count(rows.length)} rows`;
}

/** Reads some rows of a view: the newest, if it has a time column. */
async function loadSample(name: string, signal: AbortSignal): Promise<Sample> {
  const select = (rest: string): Promise<Sample> =>
    queryAsText(`SELECT * FROM ${identifier(name)} ${rest}`, signal);
  // The columns are read each time, because the view may have been replaced.
  const time = (await select("LIMIT 0")).columns.findIndex(isTime);
  const order = time < 0 ? "" : `ORDER BY ${time + 1} DESC NULLS LAST`;
  const { columns, rows, warnings } = await select(`${order} LIMIT ${TILE_ROWS_MAX}`);
  const keys = time < 0 ? [] : [{ column: time, descending: true, nulls_first: false }];
  return { columns, rows: sorted(columns, rows, keys), warnings };
}

let lastTurn: Promise<unknown> = Promise.resolve();

/** Runs one query at a time, and rests after each for as long as it took, to bound the load. */
function inTurn<T>(load: () => Promise<T>): Promise<T> {
  let started = 0;
  const result = lastTurn.then(() => {
    started = performance.now();
    return load();
  });
  const rest = (): Promise<void> =>
    new Promise((resolve) => window.setTimeout(resolve, performance.now() - started));
  lastTurn = result.then(rest, rest);
  return result;
}
