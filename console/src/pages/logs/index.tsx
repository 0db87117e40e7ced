import { PageHeader } from "../../ui/page";

export function PodLogs() {
  return <PageHeader title="PodLogs" />;
}
