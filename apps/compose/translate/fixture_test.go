package translate

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
)

// loaded reads the text as compose.yaml of the project "app". Files are pairs of a name and a content, written beside
// it; a name that ends in a slash is a directory.
func loaded(t testing.TB, text string, files ...string) *types.Project {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "app")
	files = append([]string{"compose.yaml", text}, files...)
	for i := 0; i < len(files); i += 2 {
		parent, name := filepath.Split(dir + "/" + files[i])
		err := os.MkdirAll(parent, 0o755)
		if err == nil && name != "" {
			err = os.WriteFile(parent+name, []byte(files[i+1]), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	project, _, err := load.Project(t.Context(), load.Options{Directory: dir})
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return project
}

// threePeers is a site with the peers a, b and c, of which a is this machine.
func threePeers() compose.Site {
	return compose.Site{Files: os.DirFS("/"), Peers: []string{"a", "b", "c"}, Local: "a"}
}

// outcome is a plan that a test looks into. What it asks for and is not there ends the test.
type outcome struct {
	*compose.Plan
	t testing.TB
}

// translated translates the text, with files as for loaded, for threePeers.
func translated(t testing.TB, text string, files ...string) outcome {
	t.Helper()
	return translatedAt(t, threePeers(), text, files...)
}

func translatedAt(t testing.TB, site compose.Site, text string, files ...string) outcome {
	t.Helper()
	return outcome{Translate(loaded(t, text, files...), site), t}
}

// objectsOf returns the objects of one type, such as *v1.Service.
func objectsOf[T metav1.Object](o outcome) (all []T) {
	for _, object := range o.Objects {
		if typed, ok := object.(T); ok {
			all = append(all, typed)
		}
	}
	return all
}

// objectOf returns the object of a type and a name.
func objectOf[T metav1.Object](o outcome, name string) (none T) {
	o.t.Helper()
	for _, object := range objectsOf[T](o) {
		if object.GetName() == name {
			return object
		}
	}
	o.t.Fatalf("the plan has no %T %s; its findings: %v", none, name, o.Findings)
	return none
}

func (o outcome) service(name string) compose.Service {
	o.t.Helper()
	for _, s := range o.Services {
		if s.Name == name {
			return s
		}
	}
	o.t.Fatalf("the plan has no service %s; its findings: %v", name, o.Findings)
	return compose.Service{}
}

// template returns the pod template in which a service of the file runs.
func (o outcome) template(service string) *v1.PodTemplateSpec {
	o.t.Helper()
	switch s := o.service(service); s.Kind {
	case kindJob:
		return &objectOf[*batchv1.Job](o, s.Workload).Spec.Template
	case kindDaemonSet:
		return &objectOf[*appsv1.DaemonSet](o, s.Workload).Spec.Template
	default:
		return &objectOf[*appsv1.Deployment](o, s.Workload).Spec.Template
	}
}

// container returns the container of a service of the file.
func (o outcome) container(service string) v1.Container {
	o.t.Helper()
	spec := o.template(service).Spec
	for _, c := range append(spec.Containers, spec.InitContainers...) {
		if c.Name == o.service(service).Container {
			return c
		}
	}
	o.t.Fatalf("the pod of %s lacks its container", service)
	return v1.Container{}
}

// options returns the options of the pod in which a service of the file runs.
func (o outcome) options(service string) podoptions.Options {
	o.t.Helper()
	options, err := podoptions.Of(o.template(service).Annotations)
	if err != nil {
		o.t.Fatal(err)
	}
	return options
}

// wantFinding fails unless there is a finding of that severity at the path, whose message contains the text.
func (o outcome) wantFinding(severity compose.Severity, path, text string) {
	o.t.Helper()
	for _, f := range o.Findings {
		if f.Severity == severity && f.Path == path && strings.Contains(f.Message, text) {
			return
		}
	}
	o.t.Errorf("no finding of severity %d at %s says %q; there are: %#v", severity, path, text, o.Findings)
}

// wantQuiet fails if there is a warning or a refusal.
func (o outcome) wantQuiet() {
	o.t.Helper()
	for _, f := range o.Findings {
		if f.Severity > compose.Note {
			o.t.Errorf("unexpected finding of severity %d: %s", f.Severity, f)
		}
	}
}
