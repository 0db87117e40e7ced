package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/csaupgrade"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/control/rollout/reload"
)

// apply is a server-side apply that wins conflicts: the Compose file says what is to be.
func (p *Project) apply(ctx context.Context, o *object, namespace string, dryRun bool) (*object, error) {
	options := metav1.ApplyOptions{FieldManager: applier, Force: true}
	if dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}
	return p.resource(o.GetKind(), namespace).Apply(ctx, o.GetName(), o, options)
}

// write carries out a change. A workload that it replaces has been removed.
func (u *upgrade) write(ctx context.Context, c *change) error {
	if c.action == keep || u.client.DryRun {
		return nil
	}
	ctx = context.WithValue(ctx, subjectKey{}, c.path())
	if c.newPods {
		c.describe(c.planned.Description)
	}
	var err error
	switch {
	case c.action == replace && c.running == nil:
		err = u.delete(ctx, c.want.GetKind(), c.live, nil)
	case c.action == update && c.want.GetKind() == kindJob:
		return u.patch(ctx, c.key(), c.want.GetAnnotations(), "metadata", "annotations")
	case c.action == update && len(templateEditors(c.live)) > 0:
		err = u.takeBack(ctx, c.key())
	}
	if err == nil && c.action == update && c.newPods {
		err = u.dropLayers(ctx, c.running)
	}
	if err != nil {
		return err
	}
	if _, err := u.apply(ctx, c.want, u.Namespace, false); err != nil {
		return fmt.Errorf("apply %s: %w", c.key(), err)
	}
	return nil
}

// templateEditors are those who have written to a workload's template beside `up`, other than what is [inherited]: a
// rollback, `stop`, `rookery edit`. An apply alone would leave what they have added, such as a variable that a rollback
// has brought back and the file no longer has.
func templateEditors(o *object) (managers []string) {
	for _, entry := range o.GetManagedFields() {
		var fields struct {
			Spec struct {
				Template map[string]map[string]any `json:"f:template"`
			} `json:"f:spec"`
		}
		if entry.Operation != metav1.ManagedFieldsOperationUpdate || entry.Subresource != "" || entry.FieldsV1 == nil ||
			entry.Manager == reload.Manager ||
			json.Unmarshal([]byte(jsonOf(entry.FieldsV1)), &fields) != nil {
			continue
		}
		annotations, _ := fields.Spec.Template["f:metadata"]["f:annotations"].(map[string]any)
		for _, name := range inherited() {
			delete(annotations, "f:"+name)
		}
		harmless := []string{"null", `{"f:metadata":{"f:annotations":{}}}`, `{"f:metadata":{"f:annotations":{".":{}}}}`}
		if !slices.Contains(harmless, jsonOf(fields.Spec.Template)) {
			managers = append(managers, entry.Manager)
		}
	}
	return managers
}

// takeBack makes the fields of a workload's editors ours, so that the next apply removes those that it does not have.
func (p *Project) takeBack(ctx context.Context, k key) error {
	resource := p.resource(k.kind, p.Namespace)
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		live, err := resource.Get(ctx, k.name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		patch, err := csaupgrade.UpgradeManagedFieldsPatch(live, sets.New(templateEditors(live)...), applier)
		if err != nil || patch == nil {
			return err
		}
		_, err = resource.Patch(ctx, k.name, types.JSONPatchType, patch, metav1.PatchOptions{})
		return err
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("take over the fields of %s: %w", k, err)
	}
	return nil
}
