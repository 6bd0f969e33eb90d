// Keeps the editor's text and its earlier runs. SQL that may have a secret stays in memory.

export interface Entry {
  sql: string;
  time_ms: number;
}

const ENTRIES_MAX = 50;
/** Longer scripts would fill the browser's storage. */
const STORED_CHARACTERS_MAX = 20_000;

/** These also match in comments and in strings, and err on the side of not storing. */
const SIGNS_OF_SECRETS = [
  /passw|pwd|secret|token|credential|jaas|(access|api|private).?key/i,
  // A statement about a user, even if PASSWORD is misspelled.
  /\b(CREATE|ALTER)\s+(USER|ROLE)\b/i,
  // Any option of a connector. Only the server knows which of them are secret.
  /(?<!\bSET\s*)'[\w.-]+'\s*=/i,
  // A URL with a login or a query string.
  /:\/\/[^\s']*[@?]/,
];

export function mayHaveSecret(sql: string): boolean {
  return SIGNS_OF_SECRETS.some((sign) => sign.test(sql));
}

function isStorable(sql: string): boolean {
  return sql.length <= STORED_CHARACTERS_MAX && !mayHaveSecret(sql);
}

/** The editor's text and the runs of one user. */
export class History {
  private text: string;
  /** The runs that the browser's storage must not have. */
  private unstored: Entry[] = [];
  private readonly textKey: string;
  private readonly entriesKey: string;

  constructor(user: string | null) {
    this.textKey = `rainstorm.sql.${user ?? ""}`;
    this.entriesKey = `rainstorm.history.${user ?? ""}`;
    this.text = sessionStorage.getItem(this.textKey) ?? "";
  }

  get draft(): string {
    return this.text;
  }

  set draft(text: string) {
    this.text = text;
    sessionStorage.setItem(this.textKey, isStorable(text) ? text : "");
  }

  /** Returns the runs, newest first. */
  entries(): Entry[] {
    return [...this.unstored, ...this.stored()]
      .sort((one, other) => other.time_ms - one.time_ms)
      .slice(0, ENTRIES_MAX);
  }

  /** Adds a run. A refused one is not stored, because a typing error can hide a secret. */
  add(text: string, isAccepted: boolean): void {
    const entry = { sql: text.trim(), time_ms: Date.now() };
    if (!entry.sql) return;
    const others = (entries: Entry[]): Entry[] =>
      entries.filter((it) => it.sql !== entry.sql).slice(0, ENTRIES_MAX - 1);
    const stored = others(this.stored());
    this.unstored = others(this.unstored);
    (isAccepted && isStorable(entry.sql) ? stored : this.unstored).unshift(entry);
    localStorage.setItem(this.entriesKey, JSON.stringify(stored));
  }

  clear(): void {
    this.unstored = [];
    localStorage.removeItem(this.entriesKey);
  }

  /** Other tabs add to the storage too, so it is read each time. */
  private stored(): Entry[] {
    return JSON.parse(localStorage.getItem(this.entriesKey) ?? "[]") as Entry[];
  }
}
