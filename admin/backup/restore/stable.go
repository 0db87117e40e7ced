package restore

import (
	"bytes"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"

	"github.com/rundigitalplatform/rookery/control/rollout"
)

// stableTemplate gives a Deployment the template of its stable version, if its own was undone or still on trial. Only its
// ReplicaSets say so, and without them that version would get all the traffic and the restored data.
func (p *planner) stableTemplate(s *Step) error {
	var d appsv1.Deployment
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(s.old.Object, &d); err != nil {
		return fmt.Errorf("read Deployment %s: %w", s.Name, err)
	}
	var sets []*appsv1.ReplicaSet
	for _, old := range p.from.controlledBy(&d) {
		if kindOf(old) != "ReplicaSet.apps" {
			continue
		}
		set := new(appsv1.ReplicaSet)
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(old.Object, set); err != nil {
			return fmt.Errorf("read ReplicaSet %s: %w", old.GetName(), err)
		}
		sets = append(sets, set)
	}
	way, _ := rollout.ParseWay(d.Annotations) // else there is no attempt
	next, stable := rollout.Attempt(&d, sets, way)
	switch mark := rollout.MarkOf(next); {
	case mark == nil:
		return nil
	case mark.Undone != "":
		s.Note = "with its previous template, because its update had been undone"
	case rollout.UnderWay(&d, sets, way) != nil && !mark.Passed && mark.Weight < 100:
		s.Note = "with its previous template, because its update was still on trial"
	default:
		return nil
	}
	delete(stable.Spec.Template.Labels, appsv1.DefaultDeploymentUniqueLabelKey)
	template, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&stable.Spec.Template)
	if err != nil {
		return fmt.Errorf("encode the template of ReplicaSet %s: %w", stable.Name, err)
	}
	undo, err := undoManager(&d, stable)
	if err != nil {
		return fmt.Errorf("read the field managers of Deployment %s: %w", s.Name, err)
	}
	s.object.SetManagedFields(append(d.ManagedFields, undo))
	return unstructured.SetNestedMap(s.object.Object, template, "spec", "template")
}

// undoManager owns the fields that come back with the stable template. `compose up` does not remove a field without an owner.
func undoManager(d *appsv1.Deployment, stable *appsv1.ReplicaSet) (e metav1.ManagedFieldsEntry, _ error) {
	owned, err := managedFields(d)
	if err != nil {
		return e, err
	}
	all, err := managedFields(stable)
	if err != nil {
		return e, err
	}
	others := all.RecursiveDifference(fieldpath.NewSet(fieldpath.MakePathOrDie("spec", "template")))
	fields, err := all.Difference(others).Difference(owned).ToJSON()
	return metav1.ManagedFieldsEntry{Manager: "rookery-restore", Operation: metav1.ManagedFieldsOperationUpdate,
		APIVersion: d.APIVersion, FieldsType: "FieldsV1", FieldsV1: metav1.NewFieldsV1(string(fields))}, err
}

// managedFields are those that have any manager.
func managedFields(obj metav1.Object) (*fieldpath.Set, error) {
	all := fieldpath.NewSet()
	for _, e := range obj.GetManagedFields() {
		if e.FieldsV1 == nil {
			continue
		}
		var fields fieldpath.Set
		if err := fields.FromJSON(bytes.NewReader(e.FieldsV1.GetRawBytes())); err != nil {
			return nil, err
		}
		all = all.Union(&fields)
	}
	return all, nil
}
