import { PageHeader } from "../../ui/page";

export function Machines() {
  return <PageHeader title="Machines" />;
}

export function Machine() {
  return <PageHeader title="Machine" />;
}
