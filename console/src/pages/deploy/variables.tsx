import { Plus, X } from "lucide-preact";
import { Button } from "../../ui/button";
import { CheckField, TextField } from "../../ui/form";
import { variableError, type Variable } from "./wish";

interface Props {
  value: Variable[];
  onValue: (variables: Variable[]) => void;
  /** Whether a variable can be marked as secret. */
  secrets?: boolean;
}

/** Rows of names and values. */
export function Variables({ value: all, onValue, secrets }: Props) {
  const change = (at: number, part: Partial<Variable>) => { onValue(all.map((v, i) => (i === at ? { ...v, ...part } : v))); };
  return (
    <div class="stack tight">
      {all.map((variable, i) => (
        <div key={i} class="deploy-variable" role="group" aria-label={`Variable ${i + 1}`}>
          <TextField bare mono label="Variable's name" placeholder="NAME" value={variable.name} error={variableError(variable, all)}
            onValue={(name) => { change(i, { name }); }} />
          <TextField bare mono label="Value" placeholder="value" type={variable.secret ? "password" : "text"} value={variable.value}
            onValue={(value) => { change(i, { value }); }} />
          <div class="row">
            {secrets && <CheckField label="Secret" value={variable.secret} onValue={(secret) => { change(i, { secret }); }} />}
            <Button look="quiet" small icon={X} label={`Remove variable ${i + 1}`} onClick={() => { onValue(all.filter((v) => v !== variable)); }} />
          </div>
        </div>
      ))}
      <div><Button small icon={Plus} onClick={() => { onValue([...all, { name: "", value: "", secret: false }]); }}>Add a variable</Button></div>
    </div>
  );
}
