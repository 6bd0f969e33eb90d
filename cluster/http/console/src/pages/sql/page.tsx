import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { download } from "../../download";
import { identifier } from "../../format";
import { usePoll } from "../../poll";
import { link } from "../../route";
import { Editor } from "./editor";
import type { History } from "./history";
import { type Names, loadNames } from "./names";
import { Outcome } from "./outcome";
import { useRunner } from "./run";
import { SidePanel } from "./side-panel";

interface Props {
  /** A statement from a link. It is only shown, and running it is up to the user. */
  given: string | null;
  history: History;
}

export function SqlPage({ given, history }: Props): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const editor = useRef<Editor | null>(null);
  const { run, start, stop } = useRunner();
  const [catalogVersion, setCatalogVersion] = useState(0);
  const { data } = usePoll(loadNames, [catalogVersion], { intervalMs: null });
  // The side panel keeps its content while the names are loaded again.
  const lastNames = useRef<Names | undefined>(undefined);
  const names = (lastNames.current = data ?? lastNames.current);
  const execute = async (isPlan: boolean): Promise<void> => {
    const sql = editor.current?.statements() ?? "";
    editor.current?.mark();
    history.add(sql, false);
    const { error, notes } = await start(sql, { isPlan, onAccepted: () => history.add(sql, true) });
    editor.current?.mark(error?.body);
    if (error || notes.some((note) => !note.isWarning)) setCatalogVersion((version) => version + 1);
  };
  useEffect(() => {
    if (!element.current) return;
    const keep = (text: string): void => void (history.draft = text);
    const text = given ?? history.draft;
    editor.current = new Editor(element.current, text, () => void execute(false), keep);
    return () => editor.current?.destroy();
  }, []);
  useLayoutEffect(() => names && editor.current?.complete(names), [names]);
  const save = (): void => download("query.sql", new Blob([editor.current?.text() ?? ""]));
  return (
    <>
      <div class="toolbar">
        <h1>SQL</h1>
        <span class="spacer" />
        <span class="muted wide-only">
          Ctrl+Enter runs the selection or all statements. Ctrl+Space completes.
        </span>
        <button class="primary" onClick={() => void execute(false)}>
          Run
        </button>
        <button onClick={() => void execute(true)}>Explain</button>
        <button disabled={run?.state !== "running" && run?.state !== "reconnecting"} onClick={stop}>
          Stop
        </button>
        <button onClick={save}>Save SQL</button>
      </div>
      <div class="columns with-side">
        <div class="stack">
          <div class="panel editor" ref={element} />
          {run ? <Outcome run={run} fileName="result" /> : <Suggestions names={names} />}
        </div>
        <SidePanel
          tables={names?.tables}
          history={history}
          onInsert={(text) => editor.current?.insert(text)}
          onRecall={(text) => editor.current?.replace(text)}
        />
      </div>
    </>
  );
}

function Suggestions({ names }: { names?: Names }): JSX.Element | null {
  const tables = names?.tables.filter((it) => it.schema === "public") ?? [];
  if (tables.length === 0) return null;
  return (
    <p class="suggestions muted">
      Start with a table:
      {tables.slice(0, 12).map(({ name }) => (
        <a href={link("sql", { text: `SELECT * FROM ${identifier(name)}` })}>{name}</a>
      ))}
    </p>
  );
}
