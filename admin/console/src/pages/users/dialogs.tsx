// What changes a local user.

import { useState } from "preact/hooks";
import { failureOf, post, read, url } from "../../api/client";
import { peerTime } from "../../api/clock";
import { endOfSession, localName, signInByPassword, user } from "../../api/session";
import { confirmThen, openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { CheckField, SelectField, TextField } from "../../ui/form";
import { toast } from "../../ui/toast";

export interface Role {
  name: string;
  /** Without one it applies in the whole site. */
  namespace?: string;
}

const administrator: Role = { name: "cluster-admin" };

export const roleText = ({ name, namespace }: Role) =>
  (namespace ? `${name} in ${namespace}` : name === administrator.name ? "administrator" : `${name} everywhere`);

/** The `first` user is whoever asks: an administrator, as whom this browser goes on. */
export function addUser(first: boolean) {
  openDialog((close) => <AddUser first={first} close={close} />);
}

function AddUser({ first, close }: { first: boolean; close: () => void }) {
  const [typed, setTyped] = useState(""), name = typed.trim().toLowerCase();
  const [password, passwordFields] = useNewPassword(), [role, roleFields, give] = useRole();
  const run = async () => {
    await give("/rookery/v1/users", { name, password: password(), role: first ? administrator : role });
    if (first) await signInByPassword({ name, password: password(), remember: true });
  };
  return (
    <Dialog title={first ? "Add your user" : "Add a user"} onClose={close} action={{ label: "Add", run }}>
      {first && <p>It is an administrator. This device stays signed in with it for 30 days.</p>}
      <TextField label="Name" autocomplete={first ? "username" : "off"} value={typed} onValue={setTyped} required />
      {passwordFields}
      {!first && roleFields}
    </Dialog>
  );
}

/** Takes something from a user, and says which machines may not have heard of it. */
async function take(path: string, method: string, body?: unknown) {
  const { warning } = await read<{ warning?: string }>(path, { method, body });
  if (warning) toast(warning, "warn");
}

export function changePassword(name: string) {
  openDialog((close) => <ChangePassword name={name} close={close} />);
}

function ChangePassword({ name, close }: { name: string; close: () => void }) {
  const own = name === localName();
  const [current, setCurrent] = useState(""), [password, fields] = useNewPassword();
  const run = async () => {
    const remember = (endOfSession() ?? 0) - peerTime() > 13 * 3600 * 1000; // as it was
    if (own) await signInByPassword({ name, password: current, newPassword: password(), remember });
    else await take(url`/rookery/v1/users/${name}/password`, "PUT", { password: password() });
    toast("The password is changed.");
  };
  return (
    <Dialog title={own ? "Change your password" : `Change the password of ${name}`} onClose={close} action={{ label: "Change", run }}>
      <p>This signs {own ? "your other devices" : `all devices of ${name}`} out, and removes {own ? "your" : "their"} passkeys.</p>
      {own && (
        <TextField label="Current password" type="password" autocomplete="current-password" value={current} onValue={setCurrent} required />
      )}
      {fields}
    </Dialog>
  );
}

export function grant(name: string) {
  openDialog((close) => <Grant name={name} close={close} />);
}

function Grant({ name, close }: { name: string; close: () => void }) {
  const [role, fields, give] = useRole();
  const run = () => give(url`/rookery/v1/users/${name}/grant`, role);
  return <Dialog title={`Grant ${name} a role`} onClose={close} action={{ label: "Grant", run }}>{fields}</Dialog>;
}

export function revoke(name: string, role: Role) {
  confirmThen({
    title: `Revoke a role of ${name}?`, action: "Revoke", danger: true,
    body: `${name === localName() ? "You lose" : `${name} loses`} the role “${roleText(role)}”. Only an administrator can give it back.`,
    run: () => take(url`/rookery/v1/users/${name}/revoke`, "POST", role),
  });
}

export function removeUser(name: string) {
  confirmThen({
    title: `Remove ${name}?`, action: "Remove", danger: true,
    body: `${name} loses all roles, and is signed out on all devices. What they have deployed stays.`,
    run: () => take(url`/rookery/v1/users/${name}`, "DELETE"),
  });
}

/** What reads the password, which throws if it was mistyped, and its fields. */
function useNewPassword() {
  const [first, setFirst] = useState(""), [again, setAgain] = useState("");
  const password = () => {
    if (first !== again) throw new Error("The two passwords differ. Type them again.");
    return first;
  };
  const field = { type: "password", autocomplete: "new-password", required: true } as const;
  const fields = (
    <>
      <TextField label="New password" hint="At least 12 characters" {...field} value={first} onValue={setFirst} />
      <TextField label="The same again" {...field} value={again} onValue={setAgain} />
    </>
  );
  return [password, fields] as const;
}

const roles = [
  ["view", "view: look, but not at Secrets"], ["operator", "operator: look, start, stop and restart"],
  ["edit", "edit: deploy and change"], ["admin", "admin: edit, and bind roles"],
  [administrator.name, "administrator of the whole site"],
] as const;

/** The chosen role, its fields, and what sends the request that gives it. */
function useRole() {
  const [name, setName] = useState("view"), [namespace, setNamespace] = useState("default");
  const whole = name === administrator.name, choice = roleText({ name, namespace });
  // Which choice the site could not confine, and for which the administrator has accepted that.
  const [refused, setRefused] = useState(""), [accepted, setAccepted] = useState("");
  const give = async (path: string, body: unknown) => {
    try {
      const { note } = await post<{ note?: string }>(accepted === choice ? `${path}?unconfined=true` : path, body);
      if (note) toast(note);
    } catch (thrown) {
      if (failureOf(thrown).code === 428) setRefused(choice);
      throw thrown;
    }
  };
  const reach = whole || !namespace
    ? "This user can become root on every machine."
    : `To confine this user, pods in ${namespace} get no paths, devices or network of the machines, whoever deploys them.`;
  const fields = (
    <>
      <SelectField label="Role" options={roles} value={name} onValue={setName} />
      {!whole && (
        <SelectField label="Namespace" options={[["", "All namespaces"], ...user.value?.namespaces ?? []]}
          value={namespace} onValue={setNamespace} />
      )}
      {refused === choice
        ? <CheckField label="Let this user become root on every machine" value={accepted === choice}
            onValue={(on) => { setAccepted(on ? choice : ""); }} />
        : name !== "view" && name !== "operator" && <p>{reach}</p>}
    </>
  );
  return [whole ? administrator : { name, namespace }, fields, give] as const;
}
