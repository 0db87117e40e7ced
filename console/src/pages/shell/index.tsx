import { PageHeader } from "../../ui/page";

export function Shell() {
  return <PageHeader title="Shell" />;
}
