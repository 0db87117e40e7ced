import { PageHeader } from "../../ui/page";

export function Project() {
  return <PageHeader title="Project" />;
}
