import { useState } from "preact/hooks";
import { identify } from "../../api/session";
import { token } from "../../api/token";
import { Button } from "../../ui/button";
import { Form, TextField } from "../../ui/form";

export function SignIn() {
  const [typed, setTyped] = useState("");
  const enter = async () => {
    await identify(typed.trim());
    token.value = typed.trim();
  };
  return (
    <main>
      <h1>Rookery</h1>
      <Form onSubmit={enter}>
        <TextField label="Token" type="password" value={typed} onValue={setTyped} required />
        <Button look="primary" submit>Sign in</Button>
      </Form>
    </main>
  );
}
