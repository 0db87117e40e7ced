package deploy

import (
	"context"
	"os"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// newTenant has the role edit in a new namespace.
func newTenant(t *testing.T, namespace string) (*user, kubernetes.Interface) {
	createNamespace(t, namespace, nil)
	u := newUser(t, namespace, "tenant")
	_, err := admin.RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "edit"}, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "edit"},
		Subjects: []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "tenant"}},
	}, metav1.CreateOptions{})
	u.must(err)
	poll.NoError(t, patience, func() error { return u.down(DownOptions{}) }) // until the role is aggregated and bound
	return u, kubernetes.NewForConfigOrDie(u.client.Config)
}

func TestOnlyAnAdministratorRecordsLiveFolders(t *testing.T) {
	t.Parallel()
	u, tenant := newTenant(t, "tenant-site")
	record := func(f compose.Folders) *v1.ConfigMap {
		return &v1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: projectdir.SiteName}, Data: map[string]string{"site.json": `{"folders":` + jsonOf(f) + `}`},
		}
	}
	live := compose.Folders{Mode: compose.LiveFolders}
	_, err := tenant.CoreV1().ConfigMaps(u.name).Create(t.Context(), record(live), metav1.CreateOptions{})
	u.fails(err, "only an administrator")
	live.Sources = map[string]compose.Folder{"data": {Top: "data", Path: "/app/data"}}
	_, err = admin.CoreV1().ConfigMaps(u.name).Create(t.Context(), record(live), metav1.CreateOptions{})
	u.must(err)
	update := func(f compose.Folders) error {
		_, err := tenant.CoreV1().ConfigMaps(u.name).Update(t.Context(), record(f), metav1.UpdateOptions{})
		return err
	}
	live.Common = "data"
	u.must(update(live))
	moved := live
	moved.Directory = "/etc/cron.d" // where a restore would write
	u.fails(update(moved), "only an administrator")
	u.fails(update(compose.Folders{Mode: compose.CopiedFolders}), "only an administrator")
	live.Sources["data"] = compose.Folder{Borrowed: "other/data", Path: "/app/data"}
	u.fails(update(live), "only an administrator")
	if got, err := survey.Folders(t.Context(), admin.CoreV1(), u.name); got.Sources["data"].Top != "data" {
		t.Errorf("the record has %+v: %v", got, err)
	}
}

func TestATenantsFilesAreNotAppliedUnseen(t *testing.T) {
	t.Parallel()
	_, tenant := newTenant(t, "tenant-files")
	u := newEditor(t, "tenant-files")
	stored := func(ctx context.Context, p *Project) error { _, err := p.Stored(ctx); return err }
	write := func(text string) { // leaves the version, and tries to hide the change
		secrets := tenant.CoreV1().Secrets(u.name)
		secret, err := secrets.Get(t.Context(), compose.FilesName, metav1.GetOptions{})
		u.must(err)
		secret.Annotations, secret.Data[compose.FilesKey] = nil, filesOf(text).JSON()
		_, err = secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
		u.must(err)
	}
	u.must(u.edit("", oneService))
	write(oneService)
	u.must(u.do(stored))
	for range 2 {
		write(twoServices)
		u.fails(u.do(stored), `changed by "tenant"`)
	}
	u.must(u.edit(oneService, oneService))
	u.wantStored(oneService, false)
	u.must(u.do(stored))
}

// claim creates the claim that a project with another file would have.
func (u *user) claim(file string) {
	for _, o := range translate.Translate(u.model(file), compose.Site{Files: os.DirFS("/")}).Objects {
		if claim, is := o.(*v1.PersistentVolumeClaim); is {
			_, err := admin.CoreV1().PersistentVolumeClaims(u.name).Create(u.t.Context(), claim, metav1.CreateOptions{})
			u.must(err)
		}
	}
}

func TestAClaimGetsNoMoreThanTheFilesMount(t *testing.T) {
	t.Parallel()
	createNamespace(t, "tenant-claim", nil)
	u := newUser(t, "tenant-claim")
	u.claim("services: {web: {image: a, volumes: ['..:/all']}}")
	u.fails(u.up("services: {web: {image: a, volumes: ['./data:/data']}}", UpOptions{}), "which the files do not mount")
	u.wantNoWrites()
}

func TestAConfinedProjectReadsTheTimeZoneAndNoMore(t *testing.T) {
	t.Parallel()
	createNamespace(t, "tenant-zone", map[string]string{podoptions.EnforceLabel: "baseline"})
	u := newUser(t, "tenant-zone")
	const text = "services: {web: {image: a, volumes: ['/etc/localtime:/etc/localtime:ro']}}"
	u.must(u.up(text, UpOptions{}))
	u.must(u.up(text, UpOptions{}))
	u.wantNoWrites()
	template := u.look().workloads[0].Template
	needs, err := confinement.NeedsOf([]confinement.Workload{{Kind: "deployment", Name: "web", Template: &template}})
	if u.must(err); len(needs.Machine) > 0 || !needs.TimeZone {
		t.Errorf("it needs %+v", needs)
	}
	for what, spoil := range map[string]func(*v1.Pod){
		"another path": func(pod *v1.Pod) { pod.Spec.Volumes[0].HostPath.Path = "/etc/shadow" },
		"writable":     func(pod *v1.Pod) { pod.Spec.Containers[0].VolumeMounts[0].ReadOnly = false },
		"created":      func(pod *v1.Pod) { pod.Spec.Volumes[0].HostPath.Type = new(v1.HostPathFileOrCreate) },
		"required":     func(pod *v1.Pod) { delete(pod.Annotations, podoptions.Annotation) },
	} {
		own := template.DeepCopy()
		pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "other", Annotations: own.Annotations}, Spec: own.Spec}
		spoil(pod)
		_, err := admin.CoreV1().Pods(u.name).Create(t.Context(), pod, metav1.CreateOptions{})
		if err == nil || !strings.Contains(err.Error(), "hostPath volumes") {
			t.Errorf("%s: %v", what, err)
		}
	}
}
