// Shows SQL that cannot be edited, in the editor's colors.

import { classHighlighter, highlightCode } from "@lezer/highlight";
import type { ComponentChild, JSX } from "preact";
import { useMemo } from "preact/hooks";
import { DIALECT } from "./editor";

export function Highlighted({ sql }: { sql: string }): JSX.Element {
  const pieces = useMemo(() => {
    const pieces: ComponentChild[] = [];
    highlightCode(
      sql,
      DIALECT.language.parser.parse(sql),
      classHighlighter,
      (text, classes) => pieces.push(classes ? <span class={classes}>{text}</span> : text),
      () => pieces.push("\n"),
    );
    return pieces;
  }, [sql]);
  return (
    <pre class="sql" tabIndex={0}>
      {pieces}
    </pre>
  );
}
