// Splits SQL into statements by the rules of the server's planner/parser/src/parse/split.rs.

export interface Statement {
  /** The offset of its first token in the text. */
  start: number;
  /** The offset after its last token. */
  end: number;
  /** Its tokens outside parentheses, in upper case. Strings and names keep their quotes. */
  tokens: string[];
}

/** An unterminated token takes the rest. A comment here ends at the first closing delimiter. */
const TOKEN = new RegExp(
  [
    /(?<comment>--[^\n]*|\/\*.*?(?:\*\/|$))/u,
    /(?<!\.)[Ee]'(?:[^'\\]|\\.|'')*'?/u,
    /'[^']*'?|"[^"]*"?|`[^`]*`?/u,
    /\$(?<tag>[\p{Alphabetic}\p{N}_]*)\$.*?(?:\$\k<tag>\$|$)/u,
    /[\p{Alphabetic}_][\p{Alphabetic}\p{N}_$]*|\*\/(?!\*)|\P{White_Space}/u,
  ]
    .map((part) => part.source)
    .join("|"),
  "gsu",
);

interface Token {
  token: string;
  index: number;
}

/** Returns the offset after the comment that begins at `start`, if it ends when comments nest. */
function nestedEnd(sql: string, start: number): number | undefined {
  let depth = 0;
  for (const { 0: delimiter, index } of sql.slice(start).matchAll(/\/\*|\*\//g)) {
    depth += delimiter === "/*" ? 1 : -1;
    if (depth === 0) return start + index + 2;
  }
  return undefined;
}

/** Returns the tokens of a text, without its comments. Hints never nest. */
function scan(sql: string, nests: boolean): Token[] {
  const tokens: Token[] = [];
  const pattern = new RegExp(TOKEN);
  for (let match = pattern.exec(sql); match; match = pattern.exec(sql)) {
    const { 0: token, index, groups } = match;
    if (!groups?.comment) tokens.push({ token, index });
    else if (nests && /^\/\*(?!\+)/.test(token))
      pattern.lastIndex = nestedEnd(sql, index) ?? pattern.lastIndex;
  }
  return tokens;
}

/** Comments nest only in a text that is invalid otherwise, as in planner/parser/src/parse/flatten.rs. */
function tokenize(sql: string): Token[] {
  const flat = scan(sql, false);
  const isInvalid = ({ token }: Token): boolean =>
    token === "*/" || /^(['"`])(?!.*\1$)/s.test(token);
  return flat.some(isInvalid) ? scan(sql, true) : flat;
}

export function split(sql: string): Statement[] {
  const statements: Statement[] = [];
  let current: Statement | undefined;
  let depth = 0;
  for (const { token, index } of tokenize(sql)) {
    if (token === ";" && !(current && isOpenSet(current))) {
      current = undefined;
      depth = 0;
      continue;
    }
    if (!current) statements.push((current = { start: index, end: index, tokens: [] }));
    current.end = index + token.length;
    if (token === "(") depth += 1;
    else if (token === ")") depth -= 1;
    else if (depth <= 0) current.tokens.push(token.toUpperCase());
  }
  return statements;
}

/** Returns whether a statement changes nothing outside its session. */
export function preparesSession({ tokens }: Statement): boolean {
  const head = tokens.slice(0, 5).join(" ");
  // CREATE TEMPORARY TABLE AS writes the rows of its query.
  if (/^CREATE (OR REPLACE )?TEMPORARY TABLE /.test(head)) return !tokens.includes("AS");
  return /^(SET|RESET|USE|PREPARE|DEALLOCATE|CREATE (OR REPLACE )?TEMPORARY (VIEW|FUNCTION))( |$)/.test(
    head,
  );
}

/** Returns whether a semicolon now separates the INSERTs of a statement set. */
function isOpenSet({ tokens }: Statement): boolean {
  const head = tokens.slice(0, 5).join(" ");
  const isSet = /^(EXPLAIN )?(EXECUTE STATEMENT SET BEGIN|BEGIN STATEMENT SET)( |$)/.test(head);
  return isSet && tokens.at(-1) !== "END";
}
