import { PageHeader } from "../../ui/page";

export function Deploy() {
  return <PageHeader title="Deploy" />;
}
