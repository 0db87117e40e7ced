package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// fromAnnotation is on restored claims, completed Jobs and objects with owners. It names the backup, so that a restore
// that is run again knows what it has begun.
const fromAnnotation = "rookery.io/restored-from"

// Cluster is the one that is restored into. All fields but TakenHosts and Pools are required.
type Cluster struct {
	Client  kubernetes.Interface
	Dynamic dynamic.Interface
	Kinds   meta.RESTMapper
	// TakenHosts says, for a person, which hosts of a new Ingress other namespaces hold; nil: that is not asked.
	TakenHosts func(context.Context, *networkingv1.Ingress) ([]string, error)
	// Pools lists those of all peers, for their free space; nil: that is not checked.
	Pools func(context.Context) ([]inventory.Pool, error)
}

// Request says what to restore.
type Request struct {
	Namespace string // as in the [Options] that the backup was read with
	Claim     string // "": all of the namespace
	As        string // the name that Claim gets; "": its own
	// Peer gets the new volumes; "": the peer that had each, or another one if that takes no pods.
	Peer string
	// EmptyVolumes creates the claims whose files are not in the backup, with new volumes. Otherwise they are an error.
	EmptyVolumes bool
	// WithoutSecrets leaves out the Secrets that cannot be decrypted. Otherwise they are an error.
	WithoutSecrets bool
}

// Action is what becomes of an object of the backup.
type Action string

// No action changes the spec or the data of an object that the cluster has.
const (
	Create Action = "create"
	Resume Action = "resume" // a claim that is there, and still waits for its files; or a Job, for its status
	Update Action = "update" // a namespace that is there, and gets the labels and annotations that it lacks
	Keep   Action = "keep"   // the cluster has an object of that name
	Skip   Action = "skip"
)

// Step is one object of a [Plan].
type Step struct {
	Action Action `json:"action"`
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Note   string `json:"note,omitempty"` // for a person; may be empty

	old      *unstructured.Unstructured // as in the backup
	object   *unstructured.Unstructured // as it is to be created
	resource dynamic.ResourceInterface
	volume   *volumeStep // nil: the object is no claim, or needs nothing done to its volume
}

// Plan is what a restore will do, in order. What controllers make by themselves is not in it.
type Plan struct {
	Steps []Step `json:"steps"`
	// Occupied are the claims whose files stay in the backup, because another claim has got their name; Intact those that
	// still have their volume. What is in either may differ from the backup.
	Occupied []string `json:"occupied,omitempty"`
	Intact   []string `json:"intact,omitempty"`
	// Unserved are the kinds that the cluster does not have; their objects are skipped.
	Unserved []string `json:"unserved,omitempty"`
	// Warnings name the hosts and addresses that objects will not get back, because others hold them now, and the claims
	// that stay although their files are lost, or that were saved during an update.
	Warnings []string `json:"warnings,omitempty"`

	namespace, from string
}

// Changes is how many steps do something.
func (p *Plan) Changes() (n int) {
	for _, s := range p.Steps {
		if s.Action == Create || s.Action == Resume || s.Action == Update {
			n++
		}
	}
	return n
}

// Plan compares the backup with the cluster, and changes nothing. An error says what stands in the way of the request.
func (c Cluster) Plan(ctx context.Context, from *Contents, r Request) (*Plan, error) {
	objects, err := from.selected(r)
	if err != nil {
		return nil, err
	}
	p := &planner{Cluster: c, from: from, request: r,
		plan: &Plan{namespace: r.Namespace, from: from.Cluster + "/" + from.Made.UTC().Format(time.RFC3339)}}
	if err := p.findPeers(ctx); err != nil {
		return nil, err
	}
	var errs []error
	for _, old := range objects {
		step, err := p.step(ctx, old)
		if err == nil && step.Action == Create && kindOf(old) == "Deployment.apps" {
			var first []Step
			first, err = p.endedPods(ctx, old)
			p.plan.Steps, err = append(p.plan.Steps, first...), errors.Join(err, p.stableTemplate(&step))
		}
		p.plan.Steps, errs = append(p.plan.Steps, step), append(errs, err)
		if err != nil && !errors.As(err, new(*obstacle)) {
			return nil, err
		}
	}
	if r.Claim == "" {
		errs = append(errs, p.lockedSecrets(ctx))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if err := p.checkSpace(ctx); err != nil {
		return nil, err
	}
	p.warnOfHolders(ctx)
	return p.plan, nil
}

// obstacle is an error about one object. All of them are told at once.
type obstacle struct{ error }

// selected are the objects that a request is about, in the order in which they are created.
func (c *Contents) selected(r Request) (all []*unstructured.Unstructured, err error) {
	if !slices.Contains(c.namespaces, r.Namespace) {
		return nil, fmt.Errorf("the backup has no namespace %s: it has %s", r.Namespace, strings.Join(c.namespaces, ", "))
	}
	var claims []string
	for _, obj := range c.objects {
		claim := kindOf(obj) == kindClaim
		if claim {
			claims = append(claims, obj.GetName())
		}
		if kindOf(obj) == kindNamespace || r.Claim == "" && !derived(obj, c.objects) || claim && obj.GetName() == r.Claim {
			all = append(all, obj)
		}
	}
	if r.Claim != "" && !slices.Contains(claims, r.Claim) {
		return nil, fmt.Errorf("the backup has no claim %s in namespace %s: it has %s",
			r.Claim, r.Namespace, cmp.Or(strings.Join(claims, ", "), "none there"))
	}
	slices.SortStableFunc(all, func(a, b *unstructured.Unstructured) int { return rank(a) - rank(b) })
	return all, nil
}

type planner struct {
	Cluster
	from    *Contents
	request Request
	plan    *Plan
	peers   []string // that take pods
	nodes   []v1.Node
}

func (p *planner) step(ctx context.Context, old *unstructured.Unstructured) (Step, error) {
	s := Step{Action: Create, Kind: old.GetKind(), old: old, object: fresh(old)}
	if kindOf(old) == kindClaim && p.request.As != "" && p.request.As != old.GetName() {
		// To the tools that manage the original, this is another object.
		s.object.Object["metadata"] = map[string]any{"namespace": old.GetNamespace(), "name": p.request.As}
	}
	if kindOf(old) == kindClaim || len(old.GetOwnerReferences()) > 0 || recordsARun(old) {
		annotate(s.object, fromAnnotation, p.plan.from)
	}
	if s.Name, s.Note = s.object.GetName(), whyNot(old); s.Note != "" {
		s.Action = Skip
		return s, nil
	}
	kind := old.GroupVersionKind()
	mapping, err := p.Kinds.RESTMapping(kind.GroupKind(), kind.Version)
	if meta.IsNoMatchError(err) {
		s.Action, s.Note = Skip, "the cluster does not have this kind in "+old.GetAPIVersion()
		if !slices.Contains(p.plan.Unserved, kindOf(old)) {
			p.plan.Unserved = append(p.plan.Unserved, kindOf(old))
		}
		return s, nil
	}
	if err != nil {
		return s, fmt.Errorf("look up the kind %s: %w", kindOf(old), err)
	}
	s.resource = p.Dynamic.Resource(mapping.Resource).Namespace(old.GetNamespace())
	live, err := s.resource.Get(ctx, s.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		live = nil
	case err != nil:
		return s, fmt.Errorf("look for %s %s: %w", s.Kind, s.Name, err)
	case live.GetDeletionTimestamp() != nil && kindOf(old) == kindClaim:
		return s, &obstacle{fmt.Errorf("claim %s is being deleted: wait until its last pod has stopped and it is gone, "+
			"or restore it under another name with --claim %s --as NAME", alias.InProject(s.object), alias.Name(old))}
	case live.GetDeletionTimestamp() != nil:
		return s, fmt.Errorf("%s %s is being deleted: wait until it is gone, then run this again", s.Kind, s.Name)
	case recordsARun(old) && live.GetAnnotations()[fromAnnotation] == p.plan.from && field(live, "spec", "suspend") == true:
		s.Action = Resume
	default:
		s.Action = Keep
	}
	if recordsARun(old) && s.Action != Keep {
		s.Note = staysEnded
	}
	if kindOf(old) == kindClaim {
		err := p.claim(ctx, &s, live)
		return s, err
	}
	if kindOf(old) == kindNamespace && live != nil {
		p.namespace(&s, live)
	}
	return s, nil
}

// lockedSecrets plans for those that cannot be decrypted.
func (p *planner) lockedSecrets(ctx context.Context) error {
	var missing []string
	for _, secret := range p.from.Locked {
		name, ok := strings.CutPrefix(secret, p.request.Namespace+"/")
		if !ok {
			continue
		}
		s := Step{Action: Keep, Kind: kindSecret, Name: name}
		_, err := p.Client.CoreV1().Secrets(p.request.Namespace).Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			s.Action, s.Note, missing = Skip, "its key is missing", append(missing, name)
		} else if err != nil {
			return fmt.Errorf("look for Secret %s: %w", name, err)
		}
		p.plan.Steps = append(p.plan.Steps, s)
	}
	if len(missing) == 0 || p.request.WithoutSecrets {
		return nil
	}
	return fmt.Errorf("the key of the Secrets %s is neither in the backup nor on this machine: give your copy of the keys "+
		"with --secrets-keys FILE, or restore all else with --without-secrets", strings.Join(missing, ", "))
}

// findPeers lists those that can get a volume.
func (p *planner) findPeers(ctx context.Context) error {
	nodes, err := p.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list peers: %w", err)
	}
	p.nodes = nodes.Items
	for _, node := range nodes.Items {
		if !node.Spec.Unschedulable && slices.ContainsFunc(node.Status.Conditions, func(c v1.NodeCondition) bool {
			return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue
		}) {
			p.peers = append(p.peers, node.Name)
		}
	}
	if want := p.request.Peer; want != "" && !slices.Contains(p.peers, want) {
		return fmt.Errorf("there is no peer %s that takes pods: `rookery peers` lists them", want)
	}
	return nil
}
