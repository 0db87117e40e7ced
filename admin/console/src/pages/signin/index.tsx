// The sign-in page.

import { KeyRound, LogIn } from "lucide-preact";
import { useEffect, useState } from "preact/hooks";
import { failureOf, pause, read } from "../../api/client";
import { passkeysPossible, showPasskey } from "../../api/passkeys";
import { notice, signIn, signInByPassword } from "../../api/session";
import { SessionNotice } from "../../frame/connection";
import { Button } from "../../ui/button";
import { CheckField, Form, TextField } from "../../ui/form";
import { Logo } from "../../ui/logo";
import { Command } from "../../ui/marks";
import { leaveForIssuer, renewing } from "./arrival";
import { tokenIn } from "./pasted";
import "./signin.css";

export function SignIn() {
  const issuer = useIssuer();
  useEffect(() => { document.title = "Sign in · Rookery"; }, []);
  return (
    <main class="signin">
      <header>
        <Logo size={44} />
        <h1>Sign in to Rookery</h1>
        <p class="soft">{location.host}</p>
      </header>
      <div class="signin-notice" role="status"><SessionNotice /></div>
      <div class="signin-ways">
        {issuer && (
          <>
            <Form onSubmit={leaveForIssuer}
              buttons={<Button look="primary" icon={LogIn} submit>Sign in with {issuer}</Button>} />
            <p class="signin-or">or</p>
          </>
        )}
        <PasswordForm primary={!issuer} />
        <p class="signin-or">or</p>
        <div class="stack tight">
          <p>No user yet, or a forgotten password? Run this on a machine of the site, and open its link or QR code.</p>
          <Command text="rookery console" />
        </div>
        <p class="signin-or">or</p>
        <TokenForm />
      </div>
    </main>
  );
}

function PasswordForm({ primary }: { primary: boolean }) {
  const [name, setName] = useState(""), [password, setPassword] = useState(""), [remember, setRemember] = useState(true);
  const byPassword = (
    <Form onSubmit={() => signInByPassword({ name, password, remember })}
      buttons={<Button look={primary ? "primary" : undefined} submit>Sign in</Button>}>
      <TextField label="Name" autocomplete="username" value={name} onValue={setName} required />
      <TextField label="Password" type="password" autocomplete="current-password" value={password} onValue={setPassword} required />
      <CheckField label="Remember this device for 30 days" value={remember} onValue={setRemember} />
    </Form>
  );
  const byPasskey = passkeysPossible() && (
    <Form onSubmit={async () => signInByPassword({ ...await showPasskey(), remember })}
      buttons={<Button icon={KeyRound} submit>Sign in with a passkey</Button>} />
  );
  return <>{byPassword}{byPasskey}</>;
}

function TokenForm() {
  const [typed, setTyped] = useState("");
  const enter = async () => {
    if (!notice.value?.retry) notice.value = null;
    try {
      await signIn(tokenIn(typed));
      renewing.value = false;
    } catch (thrown) {
      if (failureOf(thrown).message !== "Unauthorized") throw thrown; // the peer names a setting that is at fault
      throw new Error("This token is not accepted: it is wrong, or has expired.", { cause: thrown });
    }
  };
  return (
    <Form onSubmit={enter} buttons={<Button submit>Sign in with the token</Button>}>
      <TextField label="Token" type="password" value={typed} onValue={setTyped} required
        hint={<>Such as that of <code>rookery create token NAME</code></>} />
    </Form>
  );
}

/** The name of the OIDC issuer; empty if there is none. It asks until the peer answers. */
function useIssuer(): string {
  const [name, setName] = useState("");
  useEffect(() => {
    const stop = new AbortController();
    const ask = async (): Promise<void> => {
      try {
        setName((await read<{ name: string }>("/session/oidc", { token: null, signal: stop.signal })).name);
      } catch {
        await pause(3000, stop.signal); // the other ways tell the user that the peer does not answer
        if (!stop.signal.aborted) return ask();
      }
    };
    void ask();
    return () => { stop.abort(); };
  }, []);
  return name;
}
