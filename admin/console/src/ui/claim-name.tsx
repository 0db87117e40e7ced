// Shows a claim of which a page has only the name.

import * as kinds from "../api/kinds";
import { useRights } from "../api/rights";
import { useList } from "../api/watch";
import { aliasOf } from "../model/volumes";

/** Returns `aliasOf` by name, for the claims of a namespace. Until they are known, and for "", names stay as they are. */
export function useAlias(namespace: string): (name: string) => string {
  const listed = useRights(namespace).may("list", kinds.claims) && namespace !== "";
  const claims = useList(kinds.claims, listed ? namespace : null).value;
  return (name) => {
    const claim = claims?.find(({ metadata }) => metadata.name === name);
    return claim ? aliasOf(claim) : name;
  };
}

/** `claim` is NAMESPACE/NAME, or a name in `namespace`. It is shown in the same form. */
export function ClaimName({ claim, namespace = "" }: { claim: string; namespace?: string }) {
  const slash = claim.indexOf("/"), alias = useAlias(slash < 0 ? namespace : claim.slice(0, slash));
  return <>{claim.slice(0, slash + 1)}{alias(claim.slice(slash + 1))}</>;
}
