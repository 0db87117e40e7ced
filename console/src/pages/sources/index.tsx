import { PageHeader } from "../../ui/page";

export function Sources() {
  return <PageHeader title="Sources" />;
}

export function Source() {
  return <PageHeader title="Source" />;
}
