import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type ApiError, logIn, toApiError } from "../api/client";
import { Failure } from "../components/parts";

export function LoginPage({ onLogin }: { onLogin: () => void }): JSX.Element {
  const [error, setError] = useState<ApiError>();
  const submit = (form: HTMLFormElement): void => {
    const fields = Object.fromEntries(new FormData(form)) as { user: string; password: string };
    logIn(fields.user, fields.password).then(onLogin, (it: unknown) => setError(toApiError(it)));
  };
  return (
    <form
      class="panel login"
      onSubmit={(event) => {
        event.preventDefault();
        submit(event.currentTarget);
      }}
    >
      <h1>Log in</h1>
      <label>
        User <input name="user" autocomplete="username" required autofocus />
      </label>
      <label>
        Password <input name="password" type="password" autocomplete="current-password" required />
      </label>
      <button class="primary">Log in</button>
      <Failure error={error} />
      <p class="muted">An admin creates users with CREATE USER.</p>
    </form>
  );
}
