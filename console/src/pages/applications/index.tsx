import { PageHeader } from "../../ui/page";

export function Applications() {
  return <PageHeader title="Applications" />;
}
