import { PageHeader } from "../../ui/page";

export function Alerts() {
  return <PageHeader title="Alerts" />;
}
