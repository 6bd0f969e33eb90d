// The page and its parameters are in the URL's fragment, as in #jobs?id=flights.

import { useEffect, useState } from "preact/hooks";

export interface Route {
  page: string;
  parameters: URLSearchParams;
}

export function link(page: string, parameters: Record<string, string> = {}): string {
  const query = new URLSearchParams(parameters).toString();
  return query ? `#${page}?${query}` : `#${page}`;
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = (): void => setHash(location.hash);
    update();
    window.addEventListener("hashchange", update);
    return () => window.removeEventListener("hashchange", update);
  }, []);
  const [, page = "", query] = /^#?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  return { page, parameters: new URLSearchParams(query) };
}
