// The frame around every page: navigation, the login and the state of the connection.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { call, forgetToken, logOut } from "./api/client";
import type { Session } from "./api/types";
import { ClusterPage } from "./pages/cluster";
import { FilesPage } from "./pages/files";
import { JobPage } from "./pages/job/page";
import { JobsPage } from "./pages/jobs";
import { LoginPage } from "./pages/login";
import { LogsPage } from "./pages/logs";
import { SqlPage } from "./pages/sql/page";
import { TablesPage } from "./pages/tables";
import { usePoll } from "./poll";
import { type Route, link, useRoute } from "./route";
import { CurrentTheme, useTheme } from "./theme";

const PAGES = [
  { page: "sql", title: "SQL", forAdmins: false },
  { page: "jobs", title: "Jobs", forAdmins: false },
  { page: "tables", title: "Tables", forAdmins: false },
  { page: "cluster", title: "Cluster", forAdmins: true },
  { page: "files", title: "Files", forAdmins: true },
  { page: "logs", title: "Logs", forAdmins: true },
];

export function App(): JSX.Element {
  const [theme, toggleTheme] = useTheme();
  const [logins, setLogins] = useState(0);
  const restart = (): void => setLogins(logins + 1);
  const { data: session, error } = usePoll(
    (signal) => call<Session>("session", { signal }),
    [logins],
    { timeoutMs: 4000 },
  );
  const needsLogin = error?.body.code === "unauthenticated";
  const route = useRoute();
  const page = PAGES.find((it) => it.page === route.page)?.page ?? "sql";
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    document.title = `${PAGES.find((it) => it.page === page)?.title} · Rainstorm`;
  }, [page]);
  useEffect(() => {
    if (needsLogin) forgetToken();
  }, [needsLogin]);
  const shown =
    needsLogin || !session ? [] : PAGES.filter((it) => !it.forAdmins || session.role === "admin");
  return (
    <CurrentTheme.Provider value={theme}>
      <header>
        <button class="skip" onClick={() => main.current?.focus()}>
          Skip to content
        </button>
        <span class="brand">
          <img src="icon.svg" alt="" />
          Rainstorm
        </span>
        <nav aria-label="Pages">
          {shown.map((it) => (
            <a href={link(it.page)} aria-current={it.page === page ? "page" : undefined}>
              {it.title}
            </a>
          ))}
        </nav>
        {session?.user && !needsLogin && (
          <>
            <span class="muted">
              {session.user} ({session.role})
            </span>
            <button onClick={() => void logOut().then(restart, restart)}>Log out</button>
          </>
        )}
        <button onClick={toggleTheme}>{theme === "dark" ? "Light theme" : "Dark theme"}</button>
      </header>
      {error && !needsLogin && (
        <div class="banner" role="alert">
          Connection lost: {error.message}. The figures below are not current. Retrying…
        </div>
      )}
      <main ref={main} tabIndex={-1}>
        {needsLogin ? (
          <LoginPage onLogin={restart} />
        ) : (
          session && <Page route={{ ...route, page }} session={session} />
        )}
      </main>
    </CurrentTheme.Provider>
  );
}

function Page({
  route: { page, parameters },
  session,
}: {
  route: Route;
  session: Session;
}): JSX.Element {
  const id = parameters.get("id");
  switch (page) {
    case "jobs":
      return id ? <JobPage key={id} id={id} role={session.role} /> : <JobsPage />;
    case "tables":
      return <TablesPage selected={parameters.get("name")} />;
    case "cluster":
      return <ClusterPage />;
    case "files":
      return <FilesPage parameters={parameters} />;
    case "logs":
      return <LogsPage key={parameters.toString()} parameters={parameters} />;
    default:
      return <SqlPage key={parameters.get("text")} given={parameters.get("text")} />;
  }
}
