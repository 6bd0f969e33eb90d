// Saves files from the page.

/** Saves the content of a URL, or data that the page holds, under a name. */
export function download(name: string, content: string | Blob): void {
  const href = typeof content === "string" ? content : URL.createObjectURL(content);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  if (href !== content) window.setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
