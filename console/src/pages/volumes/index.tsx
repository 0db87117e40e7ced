import { PageHeader } from "../../ui/page";

export function Volumes() {
  return <PageHeader title="Volumes" />;
}

export function Volume() {
  return <PageHeader title="Volume" />;
}
