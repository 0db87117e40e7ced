// Package conformance holds the translation against what others define: the Compose schema, Kubernetes' validation, and
// real files. It is apart from the translation's own tests because it links the API server's packages.
package conformance

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	podutil "k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/apps"
	_ "k8s.io/kubernetes/pkg/apis/apps/install"
	appsvalidation "k8s.io/kubernetes/pkg/apis/apps/validation"
	"k8s.io/kubernetes/pkg/apis/batch"
	_ "k8s.io/kubernetes/pkg/apis/batch/install"
	batchvalidation "k8s.io/kubernetes/pkg/apis/batch/validation"
	"k8s.io/kubernetes/pkg/apis/core"
	_ "k8s.io/kubernetes/pkg/apis/core/install"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"
	"k8s.io/kubernetes/pkg/apis/networking"
	_ "k8s.io/kubernetes/pkg/apis/networking/install"
	networkingvalidation "k8s.io/kubernetes/pkg/apis/networking/validation"
	_ "k8s.io/kubernetes/pkg/apis/rbac/install"
	"k8s.io/kubernetes/pkg/capabilities"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

func TestMain(m *testing.M) {
	capabilities.Initialize(capabilities.Capabilities{AllowPrivileged: true})
	os.Exit(m.Run())
}

// siteFor has three peers, of which a has all paths and devices that the project names.
func siteFor(project *types.Project) compose.Site {
	site := compose.Site{
		Files: os.DirFS("/"), Peers: []string{"a", "b", "c"}, Local: "a",
		Paths: map[string]compose.HostPath{}, Devices: map[string][]string{},
		API: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:6443")},
	}
	needs := translate.Needs(project)
	for _, path := range needs.Paths {
		file := facts.File{Type: fs.ModeDir}
		if strings.HasPrefix(path, "/dev/") {
			file.Type = fs.ModeDevice | fs.ModeCharDevice
		}
		site.Paths[path] = compose.HostPath{"a": file}
	}
	for _, name := range needs.Devices {
		site.Devices[name] = []string{"a"}
	}
	return site
}

// checkedPlan translates the project. It fails the test if a second translation differs, if the project was changed,
// or if a plan that is not refused has an object that the API would not take.
func checkedPlan(t *testing.T, project *types.Project) *compose.Plan {
	t.Helper()
	return checkedPlanAt(t, project, siteFor(project))
}

func checkedPlanAt(t *testing.T, project *types.Project, site compose.Site) *compose.Plan {
	t.Helper()
	before := asJSON(t, project)
	plan := translate.Translate(project, site)
	if asJSON(t, project) != before {
		t.Error("the translation has changed the project")
	}
	if first, second := asJSON(t, plan), asJSON(t, translate.Translate(project, site)); first != second {
		t.Errorf("two translations differ:\n%s\n%s", first, second)
	}
	if len(refusals(plan)) > 0 {
		return plan
	}
	seen := map[string]bool{}
	for _, object := range plan.Objects {
		meta := object.(metav1.Object)
		name := object.GetObjectKind().GroupVersionKind().Kind + " " + meta.GetName()
		if seen[name] || meta.GetLabels()[compose.ProjectLabel] != plan.Namespace {
			t.Errorf("%s is in the plan twice, or lacks the project's label", name)
		}
		seen[name] = true
		for _, err := range validate(t, object) {
			t.Errorf("%s: %v", name, err)
		}
	}
	return plan
}

func refusals(plan *compose.Plan) (all []compose.Finding) {
	for _, finding := range plan.Findings {
		if finding.Severity == compose.Refusal {
			all = append(all, finding)
		}
	}
	return all
}

func asJSON(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// validate defaults and validates an object as the API server does.
func validate(t *testing.T, object runtime.Object) field.ErrorList {
	t.Helper()
	internal, err := runtime.Decode(legacyscheme.Codecs.UniversalDecoder(), []byte(asJSON(t, object)))
	if err != nil {
		t.Fatal(err)
	}
	switch o := internal.(type) {
	case *apps.Deployment:
		return append(appsvalidation.ValidateDeployment(o, podOptions(&o.Spec.Template)), validatePod(o.Spec.Template)...)
	case *apps.DaemonSet:
		return append(appsvalidation.ValidateDaemonSet(o, podOptions(&o.Spec.Template)), validatePod(o.Spec.Template)...)
	case *batch.Job:
		o.Spec.ManualSelector = new(true) // in place of the one that the server generates
		o.Spec.Selector = &metav1.LabelSelector{MatchLabels: o.Spec.Template.Labels}
		options := batchvalidation.JobValidationOptions{PodValidationOptions: podOptions(&o.Spec.Template)}
		return append(batchvalidation.ValidateJobCreate(o, options), validatePod(o.Spec.Template)...)
	case *core.Namespace:
		return corevalidation.ValidateNamespace(o)
	case *core.Secret:
		return corevalidation.ValidateSecret(o)
	case *core.ConfigMap:
		return corevalidation.ValidateConfigMap(o)
	case *core.Service:
		return corevalidation.ValidateServiceCreate(o)
	case *core.PersistentVolumeClaim:
		return corevalidation.ValidatePersistentVolumeClaim(o, corevalidation.ValidationOptionsForPersistentVolumeClaim(o, nil))
	case *networking.Ingress:
		return networkingvalidation.ValidateIngressCreate(o)
	case *networking.NetworkPolicy:
		return networkingvalidation.ValidateNetworkPolicy(o, networkingvalidation.ValidationOptionsForNetworking(o, nil))
	}
	meta := object.(metav1.Object)
	return apivalidation.ValidateObjectMetaAccessor(meta, meta.GetNamespace() != "", apivalidation.NameIsDNSSubdomain, nil)
}

func podOptions(template *core.PodTemplateSpec) corevalidation.PodValidationOptions {
	return podutil.GetValidationOptionsFromPodTemplate(template, nil)
}

// validatePod checks what Kubernetes does not check in a template.
func validatePod(template core.PodTemplateSpec) (errs field.ErrorList) {
	var spec v1.PodSpec
	options, err := podoptions.Of(template.Annotations)
	if err = errors.Join(err, legacyscheme.Scheme.Convert(&template.Spec, &spec, nil)); err != nil {
		return field.ErrorList{field.InternalError(field.NewPath("options"), err)}
	}
	errs = options.Validate(field.NewPath("options"), &spec)
	for _, c := range template.Spec.Containers {
		for name := range c.Resources.Limits {
			if _, set := c.Resources.Requests[name]; !set {
				errs = append(errs, field.InternalError(field.NewPath(c.Name), fmt.Errorf("the limit of %s would be reserved", name)))
			}
		}
	}
	return errs
}
