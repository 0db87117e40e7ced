package apply

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/auth/rbac/validation"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
)

// Needs are the rights that a revision takes, beyond the role admin in the Source's target namespace.
type Needs struct {
	// Namespaces are the others that it writes to, sorted.
	Namespaces []string
	// Ports are those that it publishes, and that the target namespace is not allowed yet.
	Ports published.Allowance
	// Site names what the role admin allows in no namespace.
	Site []string
	// Copied names the writable mounts that are among Site because their files are copied into a volume.
	Copied []string
}

// Needs changes nothing. It leaves mistakes in the objects to [Applier.Preview].
func (a *Applier) Needs(ctx context.Context, contents *render.Contents) (Needs, error) {
	p := a.begin()
	r, err := p.read(ctx, contents)
	if err != nil {
		return Needs{}, contents.Conceal(err)
	}
	objects := slices.Clone(r.objects)
	for _, rel := range r.releases {
		objects = slices.Concat(objects, rel.objects, rel.hooks, rel.definitions)
	}
	members, copies, err := p.translated(ctx, contents)
	if err != nil {
		return Needs{}, contents.Conceal(err)
	}
	objects = append(objects, members...)
	beyond, err := p.beyondAdmin(ctx, objects)
	if err != nil {
		return Needs{}, err
	}
	target, err := p.targetNamespace(ctx)
	if err != nil {
		return Needs{}, err
	}
	if target.Labels[podoptions.EnforceLabel] == "" { // a level holds for every Source alike
		beyond = append(beyond, beyondBaseline(objects)...)
	}
	needs := Needs{Namespaces: otherNamespaces(objects, p.source.Target()), Ports: portsToAllow(target, objects), Site: beyond}
	for _, f := range copies {
		name := filepath.Base(f.Source)
		if needs.Site = append(needs.Site, "copying "+name+" into a volume"); !f.ReadOnly {
			needs.Copied = append(needs.Copied, name)
		}
	}
	return needs, nil
}

// translated returns the objects of the Compose projects, and the copies of files into new volumes.
func (p *pass) translated(ctx context.Context, contents *render.Contents) (all []*object, copies []compose.Fill, _ error) {
	for _, model := range contents.Projects {
		plan := translate.Translate(model, compose.Site{Files: os.DirFS("/")})
		objects, err := deploy.Objects(model, plan)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, objects...)
		for _, f := range plan.Fills {
			claim, err := p.get(ctx, newItem(kindClaim, plan.Namespace, f.Claim))
			if err != nil && !apierrors.IsForbidden(err) {
				return nil, nil, err
			} else if (claim == nil || text(claim, "spec", "volumeName") == "") && !fill.Blank(f.Source) {
				copies = append(copies, f)
			}
		}
	}
	return all, copies, nil
}

func otherNamespaces(objects []*object, own string) (names []string) {
	for _, o := range objects {
		if names = append(names, o.GetNamespace()); kindOf(o) == kindNamespace {
			names = append(names, o.GetName())
		}
	}
	slices.Sort(names)
	return filter(slices.Compact(names), func(name string) bool { return name != "" && name != own })
}

// beyondAdmin names the objects that the role admin may not create. For a user who may not read that role, it names only
// those without a namespace: the dry run finds the others.
func (p *pass) beyondAdmin(ctx context.Context, objects []*object) (names []string, _ error) {
	admin, unread := p.api.RbacV1().ClusterRoles().Get(ctx, "admin", metav1.GetOptions{})
	if unread != nil && !apierrors.IsForbidden(unread) {
		return nil, fmt.Errorf("read the role admin: %w", unread)
	}
	for _, o := range objects {
		allowed := o.GetNamespace() != ""
		if mapping, err := p.mapping(o.GroupVersionKind().GroupKind()); allowed && err == nil && unread == nil {
			allowed, _ = validation.Covers(admin.Rules, []rbacv1.PolicyRule{{
				Verbs: []string{"create"}, APIGroups: []string{mapping.Resource.Group}, Resources: []string{mapping.Resource.Resource},
			}})
		}
		if !allowed && kindOf(o) != kindNamespace {
			names = append(names, itemOf(o).String())
		}
	}
	return names, nil
}

// beyondBaseline names the objects whose pods need control of their machine, which a confined Source cannot give.
func beyondBaseline(objects []*object) (names []string) {
	for _, o := range filter(objects, func(o *object) bool { return podTemplateOf(o) != nil }) {
		if template, err := typed[corev1.PodTemplateSpec](podTemplateOf(o)); err == nil {
			if needs, _ := confinement.BeyondBaseline(template); len(needs) > 0 { // with an error it has none
				names = append(names, fmt.Sprintf("%s with %s", itemOf(o), strings.Join(needs, ", ")))
			}
		}
	}
	return names
}

// targetNamespace is empty if the namespace does not exist, or the user may not read it.
func (p *pass) targetNamespace(ctx context.Context) (*corev1.Namespace, error) {
	namespace, err := p.api.CoreV1().Namespaces().Get(ctx, p.source.Target(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return &corev1.Namespace{}, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the namespace %s: %w", p.source.Target(), err)
	}
	return namespace, nil
}

func portsToAllow(namespace *corev1.Namespace, objects []*object) published.Allowance {
	var all []published.Port
	for _, o := range filter(objects, func(o *object) bool { return kindOf(o) == kindService }) {
		if service, err := typed[corev1.Service](o.Object); err == nil {
			ports, _ := published.Of(service) // with an error it has none
			all = append(all, ports...)
		}
	}
	allowed, _ := published.ParseAllowance(namespace.Annotations[published.AllowAnnotation]) // likewise
	return allowed.Lacks(all)
}

// lacksPorts tells whether a refusal is of ports that the namespace is not allowed.
func lacksPorts(refusal error) bool {
	return anyCause(refusal, func(err error) bool { return apierrors.HasStatusCause(err, published.NotAllowed) }) ||
		hasFinding(refusal, func(f compose.Finding) bool { return f.Lacks == compose.RightToPublish })
}

// lacksRights tells whether a refusal is for lack of rights. Only its words tell that of Kubernetes' authorizer from a quota's.
func lacksRights(refusal error) bool {
	return errors.Is(refusal, errNoRights) || lacksPorts(refusal) ||
		hasFinding(refusal, func(f compose.Finding) bool { return f.Lacks != "" }) ||
		regexp.MustCompile(`cannot \w+ resource`).MatchString(refusal.Error())
}

// adviseRights words a refusal as one cure for all that a namespace's Source lacks. The API names only the next
// obstacle. If it cannot tell, the refusal stays as it is.
func (a *Applier) adviseRights(ctx context.Context, contents *render.Contents, refusal error) error {
	source := a.cfg.Source
	if source.UID == "" || source.Namespace == delivery.SiteNamespace || Temporary(refusal) {
		return refusal
	}
	mayWrite := func(namespace string) bool {
		may, err := a.begin().may(ctx, authorizationv1.ResourceAttributes{Verb: "create", Resource: "services", Namespace: namespace})
		return may || err != nil
	}
	needs, err := a.Needs(ctx, contents)
	if err != nil || mayWrite(metav1.NamespaceAll) || slices.ContainsFunc(needs.Namespaces, mayWrite) {
		return refusal // its account has roles of somebody's choice
	}
	// Only the API tells whether ports are the obstacle: kube-system may share all with the namespace.
	if len(needs.Namespaces) == 0 && !lacksPorts(refusal) {
		needs.Ports = nil
	}
	if cure := needs.cure(source, contents); cure != "" && lacksRights(refusal) {
		refusal = &rewordedError{refusal, cure}
	} else if cure != "" {
		refusal = fmt.Errorf("%s\n%w", cure, refusal)
	}
	if len(needs.Ports) > 0 && len(needs.Site)+len(needs.Namespaces) == 0 && len(contents.Projects) <= 1 {
		return &delivery.PortsError{Err: refusal, Ports: needs.Ports.String()}
	}
	return refusal
}

// cure is empty if nothing is needed.
func (n Needs) cure(source *delivery.Source, contents *render.Contents) string {
	ref, ports := source.Namespace+"/"+source.Name, ""
	if len(n.Ports) > 0 {
		ports = " --allow-ports " + n.Ports.String()
	}
	lacks, again := "the Source has rights only in "+source.Target(), "run `rookery sync remove "+ref+"`, and add it again"
	switch {
	case len(n.Copied) > 0 && len(n.Copied) == len(n.Site):
		return fmt.Sprintf("%s, which do not cover copying %s into a volume: mount it with :ro, or use a named volume "+
			"if the service writes there", lacks, strings.Join(n.Copied, ", "))
	case len(n.Site) > 0:
		return fmt.Sprintf("%s, which do not cover %s: remove that from the files; or %s for the whole site, without a namespace",
			lacks, n.Site[0], again)
	case len(n.Namespaces) > 1 || len(contents.Projects) > 1 || slices.Contains(n.Namespaces, delivery.SiteNamespace):
		return fmt.Sprintf("%s, and its files write to %s: give each namespace a Source, with --path; or %s for the whole "+
			"site, without a namespace", lacks, strings.Join(n.Namespaces, ", "), again)
	case len(n.Namespaces) == 0 && ports == "":
		return ""
	case len(n.Namespaces) == 0:
		return fmt.Sprintf("the files publish %s, which an administrator allows with `rookery sync set %s%s`", n.Ports, ref, ports)
	case n.ProjectCanMove(source, contents):
		return fmt.Sprintf("%s: run `rookery sync set %s --var COMPOSE_PROJECT_NAME=%s%s`", lacks, ref, source.Target(), ports)
	}
	return fmt.Sprintf("%s, and its files write to %s: %s with `-n %[2]s%[4]s`", lacks, n.Namespaces[0], again, ports)
}

// ProjectCanMove tells whether the one other namespace is that of the only Compose project, which the variable
// COMPOSE_PROJECT_NAME would bring into the Source's.
func (n Needs) ProjectCanMove(source *delivery.Source, contents *render.Contents) bool {
	return len(contents.Projects) == 1 && source.Target() != metav1.NamespaceDefault &&
		slices.Equal(n.Namespaces, []string{projectItem(contents.Projects[0]).Namespace})
}
