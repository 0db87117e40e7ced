import { PageHeader } from "../../ui/page";

export function Problems() {
  return <PageHeader title="Problems" />;
}
