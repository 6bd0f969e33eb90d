// The SQL editor, with completion and errors at their position.

import {
  CompletionContext,
  type CompletionSource,
  autocompletion,
  closeBrackets,
  closeCompletion,
  completeFromList,
  ifNotIn,
} from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import {
  PostgreSQL,
  SQLDialect,
  keywordCompletionSource,
  schemaCompletionSource,
} from "@codemirror/lang-sql";
import {
  HighlightStyle,
  bracketMatching,
  forceParsing,
  syntaxHighlighting,
} from "@codemirror/language";
import { setDiagnostics } from "@codemirror/lint";
import { Compartment } from "@codemirror/state";
import { EditorView, keymap, lineNumbers, placeholder } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import type { ErrorBody } from "../../api/types";
import type { Names } from "./names";

const KEYWORDS = `add after all alter analyze and array as asc asof between by case cast comment conflict create cross
  current default define delete desc describe descriptor distinct drop else end enforced except exists explain false
  filter first flush following for freshness from full function group having if in index inner insert intersect interval
  into is job jobs join key last lateral left like limit match_recognize materialized measures metadata not null nulls
  of offset on or order outer over overwrite partition partitioned pattern preceding primary range replace returning
  right row rows second minute hour day select set show sink stop subscribe system_time table tables temporary then true
  truncate unbounded union unnest update using values view views watermark when where window with within`;
const TYPES =
  "bigint boolean bytes date decimal double float int map smallint string time timestamp timestamp_ltz tinyint varchar";
export const DIALECT = SQLDialect.define({
  ...PostgreSQL.spec,
  keywords: KEYWORDS.split(/\s+/).join(" "),
  types: TYPES,
  identifierQuotes: '`"',
  caseInsensitiveIdentifiers: true,
});

const HIGHLIGHTS = HighlightStyle.define([
  { tag: tags.keyword, color: "var(--keyword)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null, tags.typeName], color: "var(--warn)" },
  { tag: tags.comment, color: "var(--muted)" },
]);

const THEME = EditorView.theme({
  "&": { fontSize: "14px" },
  "&.cm-focused": {
    outline: "2px solid var(--accent)",
    outlineOffset: "-2px",
    borderRadius: "8px",
  },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "1.55", maxHeight: "45vh" },
  ".cm-content": { minHeight: "150px", padding: "10px 0", caretColor: "var(--text)" },
  ".cm-gutters": { background: "none", border: "none", color: "var(--muted)", paddingLeft: "8px" },
  ".cm-tooltip": { background: "var(--panel)", border: "1px solid var(--border)" },
  ".cm-lintRange-error": {
    backgroundImage: "none",
    textDecoration: "underline wavy var(--bad)",
    backgroundColor: "var(--bad-soft)",
  },
  ".cm-lintPoint:after": { borderBottomColor: "var(--bad)" },
});

/** Replaces a selection before the browser does, which would add inline styles. */
function replaceSelection({ inputType, data }: InputEvent, view: EditorView): boolean {
  if (inputType !== "insertText" || data === null || view.state.selection.main.empty) return false;
  view.dispatch(view.state.replaceSelection(data), { userEvent: "input" });
  return true;
}

const PARSE_TIMEOUT_MS = 1000;

/** Parses up to the cursor first. On a busy machine, a keystroke leaves the syntax tree unfinished. */
function afterParsing(source: CompletionSource, view: EditorView): CompletionSource {
  return ({ pos, explicit }) => {
    forceParsing(view, pos, PARSE_TIMEOUT_MS);
    return source(new CompletionContext(view.state, pos, explicit, view));
  };
}

export class Editor {
  private readonly view: EditorView;
  private readonly completion = new Compartment();

  /** The editor has a shadow root, in which its styles need no exception from the security policy. */
  constructor(
    parent: HTMLElement,
    text: string,
    onRun: () => void,
    onChange: (text: string) => void,
  ) {
    const root = parent.attachShadow({ mode: "open" });
    const run = (): boolean => (onRun(), true);
    const extensions = [
      keymap.of([{ key: "Mod-Enter", run }, ...defaultKeymap, ...historyKeymap]),
      [lineNumbers(), history(), bracketMatching(), closeBrackets(), placeholder("SELECT …")],
      [DIALECT.language, syntaxHighlighting(HIGHLIGHTS), THEME, this.completion.of([])],
      EditorView.domEventHandlers({ beforeinput: replaceSelection }),
      EditorView.contentAttributes.of({ "aria-label": "SQL" }),
      EditorView.updateListener.of(
        (update) => update.docChanged && onChange(update.state.doc.toString()),
      ),
    ];
    this.view = new EditorView({ doc: text, extensions, parent: root, root });
    this.complete({ tables: [], functions: [] });
  }

  complete(names: Names): void {
    const tables = Object.fromEntries(
      names.tables.map(({ schema, name, columns }) => [
        schema === "public" ? name : `${schema}.${name}`,
        columns.map((it) => it.name),
      ]),
    );
    const calls = names.functions.map((label) => ({ label, type: "function", boost: -2 }));
    const words = (source: CompletionSource): CompletionSource =>
      ifNotIn(["String", "LineComment", "BlockComment", "."], source);
    const columns: CompletionSource = (context) => {
      const text = context.state.doc.toString().toLowerCase();
      const used = Object.entries(tables).filter(([name]) => text.includes(name.toLowerCase()));
      const names = new Set(used.flatMap(([, names]) => names));
      return completeFromList([...names].map((label) => ({ label, type: "property" })))(context);
    };
    const override = [
      schemaCompletionSource({ dialect: DIALECT, schema: tables }),
      keywordCompletionSource(DIALECT, true),
      words(columns),
      words(completeFromList(calls)),
    ].map((source) => afterParsing(source, this.view));
    this.view.dispatch({
      effects: this.completion.reconfigure(autocompletion({ override, icons: false })),
    });
  }

  text(): string {
    return this.view.state.doc.toString();
  }

  /** Replaces the selection, or inserts at the cursor. */
  insert(text: string): void {
    this.view.dispatch(this.view.state.replaceSelection(text));
    this.view.focus();
  }

  /** Replaces the whole text. Undo restores it. */
  replace(text: string): void {
    this.view.dispatch({ selection: { anchor: 0, head: this.view.state.doc.length } });
    this.insert(text);
  }

  /** Returns the selection, or else the whole text. Blanks before it keep its lines and columns. */
  statements(): string {
    const { doc, selection } = this.view.state;
    const { from, to, empty } = selection.main;
    return empty
      ? doc.toString()
      : doc.sliceString(0, from).replace(/[^\n]/gu, " ") + doc.sliceString(from, to);
  }

  /** Underlines the word at an error's position, or removes the underline. */
  mark(error?: ErrorBody): void {
    if (!error) closeCompletion(this.view);
    const { state } = this.view;
    const diagnostics = [];
    if (error?.line && error.column && error.line <= state.doc.lines) {
      const line = state.doc.line(error.line);
      // The server counts code points.
      const from = line.from + [...line.text].slice(0, error.column - 1).join("").length;
      const to = state.wordAt(from)?.to ?? Math.min(from + 1, line.to);
      diagnostics.push({ from, to, severity: "error" as const, message: error.message });
    }
    this.view.dispatch(setDiagnostics(state, diagnostics));
  }

  destroy(): void {
    this.view.destroy();
  }
}
