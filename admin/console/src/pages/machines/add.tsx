// The line that adds a machine, and the join tokens that are still valid.

import { useState } from "preact/hooks";
import { post, remove, url } from "../../api/client";
import { peerTime } from "../../api/clock";
import { usePoll } from "../../api/poll";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { CheckField, SelectField } from "../../ui/form";
import { Ago, Command } from "../../ui/marks";
import { Await, Note } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Table } from "../../ui/table";
import { toast } from "../../ui/toast";
import { shellWord, type Machine } from "./model";

interface Token {
  id: string;
  created: string;
  expires: string;
}

type Created = Token & { token: string; address: string };

const tokens = "/rookery/v1/tokens";
const lifetimes = [["1h", "an hour"], ["24h", "a day"], ["168h", "a week"]] as const;

async function revoke({ id }: Token) {
  await remove(url`/rookery/v1/tokens/${id}`);
  toast(`The token ${id} is revoked.`);
}

export function AddDialog({ machines, onClose }: { machines: Machine[]; onClose: () => void }) {
  const [before] = useState(machines);
  const [lifetime, setLifetime] = useState<(typeof lifetimes)[number][0]>("1h");
  const [witness, setWitness] = useState(false);
  const [created, setCreated] = useState<Created>();
  const joined = machines.filter(({ name }) => !before.some((known) => known.name === name)).map(({ name }) => name);
  const create = async () => { setCreated(await post<Created>(`${tokens}?expires=${lifetime}`)); };
  const up = witness ? "rookery up --witness" : "rookery up";
  return (
    <Dialog title="Add a machine" onClose={onClose}>
      <p>Install Rookery on the machine{!witness && ", with Podman"}, and run one line there as root.</p>
      <CheckField label="As a witness" value={witness} onValue={setWitness}
        hint="It only votes and runs no pods: the tie-breaker for a site of two machines." />
      {created ? (
        <>
          <Command text={`${up} --join ${shellWord(created.address)} --detach --token - <<<${shellWord(created.token)}`} />
          <p class="soft small">
            With systemd, write <code>join</code> and <code>token</code>{witness && <> and <code>witness: true</code></>} into
            its configuration file, and start the unit instead. The token is shown only now,
            and expires <Ago time={created.expires} />.
          </p>
          <Note tone={joined.length > 0 ? "good" : "busy"}
            title={joined.length > 0 ? `${joined.join(", ")} has joined` : "Waiting for the machine…"}
            action={<Button small onClick={() => revoke(created).then(onClose)}>Revoke the token</Button>}>
            The token is worth as much as an administrator's login. Revoke it when your machines have joined.
          </Note>
        </>
      ) : (
        <>
          <SelectField label="The line is valid for" value={lifetime} onValue={setLifetime} options={lifetimes} />
          <div><Button look="primary" onClick={create}>Create the line</Button></div>
          <p class="soft small">
            Or let a peer install and join it over SSH: <code>rookery peers add root@ADDRESS</code>
          </p>
        </>
      )}
    </Dialog>
  );
}

/** It shows nothing while no token is valid. */
export function Tokens() {
  const live = usePoll<Token[]>(tokens, 15);
  const valid = live.value?.filter((token) => Date.parse(token.expires) > peerTime()) ?? [];
  if (valid.length === 0 && !live.failure) return null;
  const ask = (token: Token) => {
    confirmThen({
      title: `Revoke the token ${token.id}?`, action: "Revoke", danger: true, run: () => revoke(token),
      body: "No machine can join with it any more. Those that have joined stay.",
    });
  };
  return (
    <Card title="Join tokens" flush>
      <Await live={live}>
        {() => (
          <Table label="Join tokens" rows={valid} rowKey={(token) => token.id} empty={null} columns={[
            { title: "ID", cell: (token) => <span class="mono">{token.id}</span> },
            { title: "Created", cell: (token) => <Ago time={token.created} /> },
            { title: "Expires", cell: (token) => <Ago time={token.expires} /> },
            { title: "", cell: (token) =>
              <Button small label={`Revoke ${token.id}`} onClick={() => { ask(token); }}>Revoke</Button> },
          ]} />
        )}
      </Await>
    </Card>
  );
}
