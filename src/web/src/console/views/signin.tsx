// The sign-in form, and the name of the user in the header.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { plain } from "../../shared/text";
import { Badge, Icon } from "../../shared/ui";
import { caller, signIn, signOut, token } from "../session";
import type { Problem } from "../types";

export function SignIn({ refusal }: { refusal: Problem }): JSX.Element {
  const [secret, setSecret] = useState("");
  const [attempt, setAttempt] = useState<{ busy: boolean; failure?: string | null }>({ busy: false });
  // A visitor without a token has made no mistake yet.
  const isFirst = refusal.code === "unauthenticated";
  const failure = attempt.failure ?? (isFirst ? null : refusal.detail);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    setAttempt({ busy: true });
    setAttempt({ busy: false, failure: await signIn(secret.trim()) });
  };
  return (
    <form class="sign-in" onSubmit={submit}>
      <h1>Sign in</h1>
      <p class="soft">This cluster asks for a token. The page keeps it until you sign out or close the tab.</p>
      <label class="field">
        Token
        <input type="password" required autofocus autocomplete="off" value={secret} onInput={(event) => setSecret(event.currentTarget.value)} />
      </label>
      {failure ? <p class="failure" role="alert"><Icon name="TriangleAlert" /> {plain(failure)}</p> : <p><small>The node says: {plain(refusal.detail)}</small></p>}
      <button class="primary" disabled={attempt.busy}>Sign in</button>
    </form>
  );
}

export function User(): JSX.Element | null {
  const user = caller.value;
  if (!user?.authenticates) return null;
  return (
    <span class="user">
      <span class="name" title={`Signed in as ${plain(user.name)}`}>{plain(user.name)}</span>
      <Badge>{user.role}</Badge>
      {/* The page cannot take back a client certificate. */}
      {token.value !== null && <button class="quiet" onClick={signOut}>Sign out</button>}
    </span>
  );
}
