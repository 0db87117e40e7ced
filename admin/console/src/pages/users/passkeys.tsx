// The passkeys of whoever has signed in.

import { Plus } from "lucide-preact";
import { useRef, useState } from "preact/hooks";
import { failureOf, post, remove, url } from "../../api/client";
import { makePasskey, passkeysPossible } from "../../api/passkeys";
import { usePoll } from "../../api/poll";
import { Button } from "../../ui/button";
import { openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { TextField } from "../../ui/form";
import { Ago } from "../../ui/marks";
import { Await } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Name, Table } from "../../ui/table";

export function Passkeys({ name }: { name: string }) {
  const live = usePoll<{ id: string; host: string; browser: string; created: string }[]>("/session/passkeys");
  const add = () => { openDialog((close) => <Add name={name} known={live.value?.map((p) => p.id) ?? []} close={close} />); };
  const none = passkeysPossible() ? "With a passkey, your device's screen lock signs you in."
    : "For passkeys, open the console by a name whose certificate this browser trusts.";
  return (
    <Card flush title="Your passkeys" actions={passkeysPossible() && <Button small icon={Plus} onClick={add}>Add a passkey</Button>}>
      <Await live={live}>
        {(all) => (
          <Table label="Passkeys" rows={all} rowKey={(p) => p.id} empty={<p class="card-body soft">{none}</p>} columns={[
            { title: "Made with", cell: (p) => <Name sub={p.host}>{p.browser}</Name> },
            { title: "Added", cell: (p) => <Ago time={p.created} /> },
            { title: "", cell: (p) => <Button small onClick={() => remove(url`/session/passkeys/${p.id}`)}>Remove the passkey</Button> },
          ]} />
        )}
      </Await>
    </Card>
  );
}

function Add({ name, known, close }: { name: string; known: string[]; close: () => void }) {
  const [password, setPassword] = useState("");
  const made = useRef<unknown>(null);
  const run = async () => {
    made.current ??= await makePasskey(name, known);
    await post("/session/passkeys", { password, passkey: made.current }).catch((thrown: unknown) => {
      if (failureOf(thrown).code !== 403) made.current = null; // else only the password was mistyped
      throw thrown;
    });
  };
  return (
    <Dialog title="Add a passkey" onClose={close} action={{ label: "Add", run }}>
      <p>It works at {location.host}, until your password is changed.</p>
      <TextField label="Password" type="password" autocomplete="current-password" value={password} onValue={setPassword} required />
    </Dialog>
  );
}
