// Local users with their roles, and the devices that are signed in. Who is no administrator sees their own devices.

import { KeyRound, Minus, Plus, Trash2 } from "lucide-preact";
import { read, url } from "../../api/client";
import { usePoll } from "../../api/poll";
import { localName, user } from "../../api/session";
import { moment } from "../../model/format";
import { Button } from "../../ui/button";
import { Ago, Badge } from "../../ui/marks";
import { Menu } from "../../ui/menu";
import { Await, Empty } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { toast } from "../../ui/toast";
import { addUser, changePassword, grant, removeUser, revoke, roleText, type Role } from "./dialogs";
import { Passkeys } from "./passkeys";

interface LocalUser {
  name: string;
  created: string;
  roles: Role[];
}

interface Device {
  id: string;
  user: string;
  browser: string;
  address: string;
  signedIn: string;
  expires: string;
  current?: boolean;
}

export function Users() {
  const admin = !!user.value?.admin, own = localName();
  const actions = (
    <>
      {own && <Button icon={KeyRound} onClick={() => { changePassword(own); }}>Change your password</Button>}
      {admin && <Button look="primary" icon={Plus} onClick={() => { addUser(false); }}>Add a user</Button>}
    </>
  );
  return (
    <>
      <PageHeader title={admin ? "Users" : "Your account"} actions={actions} />
      {admin && <LocalUsers />}
      {own && <Passkeys name={own} />}
      <Devices ofAll={admin} />
    </>
  );
}

function LocalUsers() {
  const empty = <Empty title="There is no user yet">A user signs in with a password, and needs no link.</Empty>;
  return (
    <Card flush>
      <Await live={usePoll<LocalUser[]>("/rookery/v1/users")}>
        {(all) => (
          <Table label="Users" rows={all} rowKey={(u) => u.name} empty={empty} columns={[
            { title: "Name", cell: (u) => <Name sub={u.name === localName() && "you"}>{u.name}</Name> },
            { title: "Roles", cell: (u) => u.roles.map(roleText).join(", ") || "none" },
            { title: "Added", minor: true, cell: (u) => <Ago time={u.created} /> },
            { title: "", cell: (u) => <Actions {...u} /> },
          ]} />
        )}
      </Await>
    </Card>
  );
}

function Actions({ name, roles }: LocalUser) {
  return (
    <Menu small label={`Actions for ${name}`} items={[
      { label: "Change the password", icon: KeyRound, run: () => { changePassword(name); } },
      { label: "Grant a role", icon: Plus, run: () => { grant(name); } },
      ...roles.map((role) => ({ label: `Revoke ${roleText(role)}`, icon: Minus, run: () => { revoke(name, role); } })),
      name !== localName() && { label: "Remove", icon: Trash2, danger: true, run: () => { removeUser(name); } },
    ]} />
  );
}

async function signOut({ id, browser }: Device) {
  const { warning } = await read<{ warning?: string }>(url`/session/devices/${id}`, { method: "DELETE" });
  toast(`${browser} is signed out. ${warning ?? ""}`, warning ? "warn" : "good");
}

function Devices({ ofAll }: { ofAll: boolean }) {
  const action = (d: Device) =>
    (d.current ? <Badge tone="accent">This device</Badge> : <Button small onClick={() => signOut(d)}>Sign out</Button>);
  return (
    <Card flush title="Signed-in devices">
      <Await live={usePoll<Device[]>("/session/devices")}>
        {(all) => (
          <Table label="Devices" rows={all} rowKey={(d) => d.id} empty={<Empty title="No device is listed" />} columns={[
            { title: "Device", cell: (d) => <Name sub={d.address}>{d.browser}</Name> },
            ofAll && { title: "User", sort: (d) => d.user, cell: (d) => d.user },
            { title: "Signed in", cell: (d) => <Ago time={d.signedIn} /> },
            { title: "Until", cell: (d) => moment(d.expires) },
            { title: "", cell: action },
          ]} />
        )}
      </Await>
    </Card>
  );
}
