import { Note } from "../../ui/notes";
import type { Entry } from "./entries";
import { UserLinks, type User } from "./users";

/** What an edit of keys does that its difference does not show. */
export function Effects({ before, after, users }: { before: Entry[]; after: Entry[]; users: User[] }) {
  const late = users.filter((user) => user.uses.some((use) => use.atStart));
  const gone = before.map(({ key }) => key).filter((key) => !after.some((entry) => entry.key === key));
  const lacking = users.filter((user) => user.uses.some(({ key = "", optional }) => gone.includes(key) && !optional));
  const broken = after.filter(({ key, value }) =>
    typeof value === "string" && /^.+\r?\n$/.test(value) && !before.some((was) => was.key === key && was.value === value));
  return (
    <>
      {lacking.length > 0 && (
        <Note tone="bad" title="A key that is in use goes">
          New pods of <UserLinks users={lacking} most={10} /> cannot start without it.
        </Note>
      )}
      {broken.length > 0 && (
        <Note tone="warn" title={`A line break is at the end of ${broken.map(({ key }) => key).join(", ")}`}>
          It becomes a part of the value, which a password seldom has.
        </Note>
      )}
      {late.length > 0 && (
        <Note tone="idle">Running pods see this change only after a restart: <UserLinks users={late} most={10} />.</Note>
      )}
    </>
  );
}
