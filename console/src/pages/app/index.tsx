import { PageHeader } from "../../ui/page";

export function App() {
  return <PageHeader title="App" />;
}
