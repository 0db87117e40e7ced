import { PageHeader } from "../../ui/page";

export function Overview() {
  return <PageHeader title="Overview" />;
}
