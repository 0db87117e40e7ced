import { PageHeader } from "../../ui/page";

export function Config() {
  return <PageHeader title="Config" />;
}
