package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

const recordName = compose.RecordName

// The keys of the record.
const (
	recordProject   = compose.RecordProjectKey
	recordFiles     = "files" // one a line
	recordDirectory = projectdir.DirectoryKey
	recordPeer      = projectdir.PeerKey
	recordServices  = "services" // with spaces between them
)

func newRecord(model *types.Project, namespace string) *v1.ConfigMap {
	return &v1.ConfigMap{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: kindConfigMap},
		ObjectMeta: metav1.ObjectMeta{
			Name: recordName, Namespace: namespace, Labels: map[string]string{compose.ProjectLabel: namespace},
		},
		Data: map[string]string{
			recordProject: model.Name, recordFiles: strings.Join(model.ComposeFiles, "\n"), recordDirectory: model.WorkingDir,
		},
	}
}

// Open returns the project of this name, which need not exist yet. It is an error if its namespace is another
// project's, as that of my-app is for my_app.
func (c Client) Open(ctx context.Context, name string) (*Project, error) {
	p, err := c.connect(name, translate.Namespace(name))
	if err != nil {
		return nil, err
	}
	record, err := p.api.CoreV1().ConfigMaps(p.Namespace).Get(ctx, recordName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return p, nil
	case err != nil:
		return nil, fmt.Errorf("look for project %s: %w", name, err)
	case record.Data[recordProject] != name && translate.Namespace(record.Data[recordProject]) == p.Namespace:
		return nil, fmt.Errorf("project %s needs the namespace %s, which project %q has: choose another name with -p",
			name, p.Namespace, record.Data[recordProject])
	}
	p.record = record.Data
	return p, nil
}

// checkNamespace refuses a namespace that is in other use, and says whether it is there. One that the user may not
// read is taken to be there: it was made for that user.
func (p *Project) checkNamespace(ctx context.Context, live inventory) (exists bool, _ error) {
	cure := p.moveCure("choose another project name with -p or `name:`")
	if p.Namespace == metav1.NamespaceDefault || slices.Contains(systemNamespaces(), p.Namespace) {
		return false, fmt.Errorf("project %s would take over the cluster's own namespace %s: %s", p.Name, p.Namespace, cure)
	}
	namespace, err := p.resource(kindNamespace, "").Get(ctx, p.Namespace, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return false, nil
	case apierrors.IsForbidden(err):
	case err != nil:
		return false, fmt.Errorf("read namespace %s: %w", p.Namespace, err)
	case namespace.GetDeletionTimestamp() != nil:
		return false, fmt.Errorf("namespace %s is being deleted: wait with `rookery wait --for=delete namespace/%[1]s`, "+
			"and try again", p.Namespace)
	default:
		live[keyOf(namespace)] = namespace
	}
	if p.record != nil {
		return true, nil
	}
	// Claims, Secrets and ConfigMaps may have been put there for the project: they are `external`, or restored.
	for _, o := range live.of(append(workloadKinds(), kindPod, kindService, kindIngress)...) {
		if !p.has(o) {
			return false, fmt.Errorf("namespace %s is in use, and is not this project's (it has %s): %s",
				p.Namespace, keyOf(o), cure)
		}
	}
	return true, nil
}

// moveCure says how a project gets another namespace. An [Edit] has no flags, and its name is that of its namespace.
func (p *Project) moveCure(byName string) string {
	if p.edited != nil {
		return "give the project a namespace of its own"
	} else if p.client.Unattended != nil {
		return "name the project after an unused namespace, and add its Source in that namespace or for the whole site"
	}
	return byName
}

func systemNamespaces() []string {
	return []string{metav1.NamespaceSystem, metav1.NamespacePublic, v1.NamespaceNodeLease}
}

// Summary is a project in the list of all.
type Summary struct {
	Name  string
	Files []string
	// States count its containers by their state, such as "running".
	States map[string]int
}

// Projects lists those that have containers, running or not, by name. A user who may not list all namespaces gets
// the project of the namespace own.
func (c Client) Projects(ctx context.Context, own string) ([]Summary, error) {
	all, err := c.connect("", metav1.NamespaceAll)
	if err != nil {
		return nil, err
	}
	options := metav1.ListOptions{LabelSelector: compose.ProjectLabel, FieldSelector: "metadata.name=" + recordName}
	records, err := all.api.CoreV1().ConfigMaps(metav1.NamespaceAll).List(ctx, options)
	if apierrors.IsForbidden(err) {
		records, err = all.api.CoreV1().ConfigMaps(own).List(ctx, options)
	}
	if apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("list the projects of all namespaces (`compose -p NAME ps` shows one): %w", err)
	} else if err != nil {
		return nil, fmt.Errorf("list the projects: %w", err)
	}
	summaries := make([]Summary, len(records.Items))
	err = each(records.Items, func(i int, record v1.ConfigMap) error {
		p := &Project{Name: record.Data[recordProject], Namespace: record.Namespace, client: c, dynamic: all.dynamic}
		if translate.Namespace(p.Name) != p.Namespace { // a tenant has written that
			p.Name = p.Namespace
		}
		s, err := p.snapshot(ctx)
		if err != nil {
			return err
		}
		summaries[i] = Summary{Name: p.Name, Files: strings.Split(record.Data[recordFiles], "\n"), States: map[string]int{}}
		for _, w := range s.workloads {
			for _, container := range w.Containers() {
				summaries[i].States[container.State]++
			}
		}
		return nil
	})
	slices.SortFunc(summaries, func(a, b Summary) int { return strings.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(summaries, func(s Summary) bool { return len(s.States) == 0 }), err
}
