// Makes an application of an image.

import { ArrowRight } from "lucide-preact";
import { useState } from "preact/hooks";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useList } from "../../api/watch";
import { Review } from "../../editor/review";
import { go, useHold } from "../../frame/place";
import { imageError } from "../../model/images";
import { lineError } from "../../model/words";
import { Button } from "../../ui/button";
import { Form, TextField } from "../../ui/form";
import { Card } from "../../ui/page";
import { toast } from "../../ui/toast";
import { Data, ImageField, Login, Network, Running, type Fields } from "./fields";
import { nameError, nameOfImage } from "./names";
import { portError } from "./ports";
import { Section } from "./section";
import { checkTarget, namespaceObjects, reveal, TargetField, useTarget } from "./target";
import { Variables } from "./variables";
import { blank, objectsOf, variableError, volumeError, volumesOf, type Wish } from "./wish";

export function FromImage() {
  const [form, setForm] = useState<Partial<Wish>>({});
  const [reviewed, setReviewed] = useState<{ objects: object[]; namespace: string }>();
  // The name follows the image until the user sets it.
  const wish: Wish = { ...blank, name: nameOfImage(form.image ?? ""), ...form };
  const target = useTarget(wish.name);
  const set: Fields["set"] = (key) => (value) => { setForm((was) => ({ ...was, [key]: value })); };
  const volumes = volumesOf(wish);
  const claims = useList(kinds.claims, volumes.length > 0 && !target.isNew && target.name !== "" ? target.name : null);
  const kept = volumes.filter(({ claimName }) => claims.value?.some((claim) => claim.metadata.name === claimName));
  useHold(wish.image !== "");

  if (reviewed) {
    const open = () => {
      toast(`${wish.name} is deployed.`);
      reveal(reviewed.namespace);
      go(url`#/app/${reviewed.namespace}/Deployment/${wish.name}`);
    };
    return (
      <Review manifest={reviewed.objects} namespace={reviewed.namespace} action="Deploy" createOnly
        onBack={() => { setReviewed(undefined); }} onApplied={open} />
    );
  }
  const review = () => {
    checkTarget(target);
    const wrongImage = imageError(wish.image);
    if (wrongImage) throw new Error(wrongImage);
    if (nameError(wish.name) || lineError(wish.args) || wish.variables.some((v) => variableError(v, wish.variables)) ||
      wish.ports.some((row) => portError(row, wish.ports)) || wish.volumes.some((row) => volumeError(row, wish.volumes))) {
      throw new Error("Correct the marked fields first.");
    }
    const objects = objectsOf(wish, target.name)
      .filter(({ kind, metadata }) => kind !== "PersistentVolumeClaim" || !kept.some((v) => v.claimName === metadata?.name));
    setReviewed({ objects: [...namespaceObjects(target), ...objects], namespace: target.name });
  };
  const fields = { wish, set, target };
  return (
    <div class="deploy-form">
      <Form onSubmit={review} buttons={<div class="row end"><Button submit look="primary" icon={ArrowRight}>Review</Button></div>}>
        <Card flush>
          <Section title="Application">
            <ImageField {...fields} />
            <Login {...fields} />
            <div class="deploy-fields">
              <TextField label="Name" required value={wish.name} onValue={set("name")} error={nameError(wish.name)} />
              <TargetField target={target} />
            </div>
          </Section>
          <Network {...fields} />
          <Section title="Variables" about="Secret ones are kept in a Secret, and not shown with the application.">
            <Variables secrets value={wish.variables} onValue={set("variables")} />
          </Section>
          <Data {...fields} kept={kept} />
          <Running {...fields} />
        </Card>
      </Form>
    </div>
  );
}
