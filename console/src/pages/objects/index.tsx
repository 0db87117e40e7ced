import { PageHeader } from "../../ui/page";

export function Objects() {
  return <PageHeader title="Objects" />;
}

export function OneObject() {
  return <PageHeader title="OneObject" />;
}
