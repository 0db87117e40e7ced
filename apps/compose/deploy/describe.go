package deploy

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
)

// Objects are those of a plan as `up` applies them, in that order: with the project's record, and with the names and
// dependencies of the services on their workloads.
func Objects(model *types.Project, plan *compose.Plan) (objects []*unstructured.Unstructured, _ error) {
	for _, planned := range plan.Objects {
		o, err := untyped(planned)
		if err == nil && isWorkload(o) {
			err = describe(o, model, plan)
		}
		if err != nil {
			return nil, err
		}
		objects = append(objects, o)
		if o.GetKind() == kindNamespace {
			record, err := untyped(newRecord(model, plan.Namespace))
			if err != nil {
				return nil, err
			}
			objects = append(objects, record)
		}
	}
	return objects, nil
}

// describe gives a workload its [container.Description].
func describe(o *object, model *types.Project, plan *compose.Plan) error {
	w, err := readWorkload(plan.Project, o)
	if err != nil {
		return err
	}
	d := container.Description{Replicas: w.View.Wanted}
	for _, s := range plan.Services {
		if (key{s.Kind, s.Workload}) == w.key() {
			d.Services = append(d.Services, newMember(model.Services[s.Name], s.Container))
		}
	}
	if w.Kind == kindJob {
		d.Hash = fmt.Sprintf("%.8x", sha256.Sum256([]byte(jsonOf(o.Object["spec"]))))
	}
	return unstructured.SetNestedField(o.Object, jsonOf(d), "metadata", "annotations", container.DescriptionAnnotation)
}

func newMember(service types.ServiceConfig, name string) container.Member {
	m := container.Member{
		Service: service.Name, Container: name, ContainerName: service.ContainerName, DependsOn: map[string]container.Dependency{},
		ConfigHash: ConfigHash(service),
	}
	for other, d := range service.DependsOn {
		m.DependsOn[other] = container.Dependency{Condition: d.Condition, Optional: !d.Required, Restart: d.Restart}
	}
	return m
}

// jsonOf is for values that always encode: those of an object, and structs of strings and numbers.
func jsonOf(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

// withHashesOf returns a description with the ConfigHash that each service has in another workload. Files that are
// unpacked anew for each run have other paths each time, which is no difference.
func withHashesOf(d container.Description, other *workload) container.Description {
	d.Services = slices.Clone(d.Services)
	for i, m := range d.Services {
		if j := slices.IndexFunc(other.Services, func(o container.Member) bool { return o.Service == m.Service }); j >= 0 {
			d.Services[i].ConfigHash = other.Services[j].ConfigHash
		}
	}
	return d
}

// describe gives the wanted workload another description.
func (c *change) describe(d container.Description) {
	annotations := c.want.GetAnnotations()
	annotations[container.DescriptionAnnotation] = jsonOf(d)
	c.want.SetAnnotations(annotations)
}
