import { Plus, X } from "lucide-preact";
import { Button } from "../../ui/button";
import { CheckField, TextField } from "../../ui/form";
import { pasteHint, pastingEnv } from "../../ui/paste";
import { filled, variableError, type Variable } from "./wish";
import "./deploy.css";

interface Props {
  value: Variable[];
  onValue: (variables: Variable[]) => void;
  /** Whether a variable can be marked as secret. */
  secrets?: boolean;
}

/** Rows of names and values. */
export function Variables({ value: all, onValue, secrets }: Props) {
  const change = (at: number, part: Partial<Variable>) => { onValue(all.map((v, i) => (i === at ? { ...v, ...part } : v))); };
  const paste = (at: number) => pastingEnv((pasted) => {
    const secret = (name: string) => !!secrets && (!!all[at]?.secret || /pass|secret|token|key/i.test(name));
    onValue(all.toSpliced(at, 1, ...filled(all.slice(at, at + 1)), ...pasted.map((v) => ({ ...v, secret: secret(v.name) }))));
  });
  return (
    <div class="stack tight">
      {all.map((variable, i) => (
        <div key={i} class="deploy-variable" role="group" aria-label={`Variable ${i + 1}`}>
          <TextField bare mono label="Variable's name" placeholder="NAME" value={variable.name} error={variableError(variable, all)}
            onValue={(name) => { change(i, { name }); }} onPaste={paste(i)} />
          <TextField bare mono label="Value" placeholder="value" type={variable.secret ? "password" : "text"} value={variable.value}
            onValue={(value) => { change(i, { value }); }} />
          <div class="row">
            {secrets && <CheckField label="Secret" value={variable.secret} onValue={(secret) => { change(i, { secret }); }} />}
            <Button look="quiet" small icon={X} label={`Remove variable ${i + 1}`}
              onClick={() => { onValue(all.filter((v) => v !== variable)); }} />
          </div>
        </div>
      ))}
      <div class="row">
        <Button small icon={Plus} onClick={() => { onValue([...all, { name: "", value: "", secret: false }]); }}>Add a variable</Button>
        {all.length > 0 && <span class="soft small">{pasteHint}</span>}
      </div>
    </div>
  );
}
