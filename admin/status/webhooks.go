package status

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	registration "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// webhook is an admission webhook that fails closed, and whose server is in the cluster.
type webhook struct {
	registration.ValidatingWebhook // of a mutating one, the fields that they share

	kind   string
	config metav1.Object
	pods   []*corev1.Pod // that serve it; none if it is a program of a machine
	peers  []string      // living ones on which it is served
}

const webhookAdvice = "run the webhook on two machines, and exclude its own pods by a namespaceSelector; " +
	"or give it `failurePolicy: Ignore`"

func (c comparison) closedWebhooks() (all []webhook) {
	add := func(kind string, config metav1.Object, w registration.ValidatingWebhook) {
		h := webhook{ValidatingWebhook: w, kind: kind, config: config}
		if ptr.Deref(w.FailurePolicy, registration.Fail) == registration.Fail && len(w.Rules) > 0 && c.locate(&h) {
			all = append(all, h)
		}
	}
	for _, config := range c.MutatingWebhooks {
		for _, w := range config.Webhooks {
			add("MutatingWebhookConfiguration", config, registration.ValidatingWebhook{
				Name: w.Name, ClientConfig: w.ClientConfig, Rules: w.Rules, FailurePolicy: w.FailurePolicy,
				NamespaceSelector: w.NamespaceSelector, ObjectSelector: w.ObjectSelector,
			})
		}
	}
	for _, config := range c.ValidatingWebhooks {
		for _, w := range config.Webhooks {
			add("ValidatingWebhookConfiguration", config, w)
		}
	}
	return all
}

// locate sets the pods and peers of a webhook. It is false if the server is not known to be in the cluster.
func (c comparison) locate(h *webhook) bool {
	ref := h.ClientConfig.Service
	if ref == nil {
		to, err := url.Parse(ptr.Deref(h.ClientConfig.URL, ""))
		named := func(a corev1.NodeAddress) bool { return err == nil && a.Address == to.Hostname() }
		node := find(c.Nodes, func(n *corev1.Node) bool { return slices.ContainsFunc(n.Status.Addresses, named) })
		if node != nil && c.Alive(node.Name) {
			h.peers = []string{node.Name}
		}
		return node != nil
	}
	service := find(c.Services, func(s *corev1.Service) bool { return s.Namespace == ref.Namespace && s.Name == ref.Name })
	if service == nil || len(service.Spec.Selector) == 0 {
		return service == nil
	}
	selector := labels.SelectorFromValidatedSet(service.Spec.Selector)
	for _, pod := range c.Pods {
		if pod.Namespace == ref.Namespace && selector.Matches(labels.Set(pod.Labels)) && c.Alive(pod.Spec.NodeName) &&
			(podutil.IsPodReady(pod) || service.Spec.PublishNotReadyAddresses) {
			h.pods, h.peers = append(h.pods, pod), append(h.peers, pod.Spec.NodeName)
		}
	}
	h.peers = slices.Compact(slices.Sorted(slices.Values(h.peers)))
	return true
}

// judges tells whether a webhook would be asked about a pod's replacement. Its matchConditions are taken to hold.
func (c comparison) judges(h webhook, pod *corev1.Pod) bool {
	selects := func(s *metav1.LabelSelector, set labels.Set) bool {
		selector, err := metav1.LabelSelectorAsSelector(s)
		return s == nil || err != nil || selector.Matches(set)
	}
	if !slices.ContainsFunc(h.Rules, matchesNewPods) || !selects(h.ObjectSelector, pod.Labels) {
		return false
	}
	namespace := find(c.Namespaces, func(ns *corev1.Namespace) bool { return ns.Name == pod.Namespace })
	return namespace == nil || selects(h.NamespaceSelector, namespace.Labels)
}

func matchesNewPods(r registration.RuleWithOperations) bool {
	return lists(r.Operations, registration.Create) && lists(r.APIGroups, "") && lists(r.APIVersions, "v1") &&
		lists(r.Resources, "pods", "pods/*", "*/*") && ptr.Deref(r.Scope, "") != registration.ClusterScope
}

// lists tells whether a rule's list has one of the values, or the wildcard.
func lists[T ~string](list []T, values ...T) bool {
	return slices.ContainsFunc(list, func(item T) bool { return item == "*" || slices.Contains(values, item) })
}

// judgeOf is the first of the webhooks that would be asked about a pod's replacement; nil: none would.
func (c comparison) judgeOf(pod *corev1.Pod, hooks []webhook) *webhook {
	if i := slices.IndexFunc(hooks, func(h webhook) bool { return c.judges(h, pod) }); i >= 0 {
		return &hooks[i]
	}
	return nil
}

// webhooksLostWith are those that would not answer after the loss of a peer, and would not come back: their pods cannot
// move, or need the consent of one of these.
func (c comparison) webhooksLostWith(peer string, sets []workload) []webhook {
	lost := slices.DeleteFunc(slices.Clone(c.hooks), func(h webhook) bool {
		return slices.ContainsFunc(h.peers, func(other string) bool { return other != peer })
	})
	moves := func(pod *corev1.Pod) bool {
		i := slices.IndexFunc(sets, func(w workload) bool { return w.owner() == ownerOf(pod) })
		return i >= 0 && slices.Contains(replaceable, sets[i].Kind) && c.tie(pod, sets[i]) == "" && c.judgeOf(pod, lost) == nil
	}
	for {
		i := slices.IndexFunc(lost, func(h webhook) bool { return slices.ContainsFunc(h.pods, moves) })
		if i < 0 {
			return lost
		}
		lost = slices.Delete(lost, i, i+1)
	}
}

// webhooks names those that refuse everything for lack of a server, and remarks on those that would hold up a failover.
// If one would do so for good, [comparison.survival] names the workloads.
func (c comparison) webhooks() (all []adminwire.Problem) {
	for _, h := range c.hooks {
		switch {
		case len(h.peers) == 0:
			server := "the machine of its URL is down"
			if s := h.ClientConfig.Service; s != nil {
				server = "the Service " + s.Namespace + "/" + s.Name + " has no ready pod"
			}
			all = append(all, c.about(h.kind, h.config, adminwire.Problem{
				ID: h.Name, Early: adminwire.Remark, Patience: settleTime,
				What: fmt.Sprintf("refuses every write that its webhook %s matches: %s", h.Name, server),
				Do: "start the webhook's server. If its own pod is refused, or it is not needed: " +
					command("delete "+strings.ToLower(h.kind), h.config),
			}))
		case len(h.peers) == 1 && len(c.Nodes) > 1 && slices.ContainsFunc(h.Rules, matchesNewPods):
			all = append(all, c.about(h.kind, h.config, adminwire.Problem{
				ID: h.Name + "/single", Severity: adminwire.Remark, Do: webhookAdvice,
				What: fmt.Sprintf("would hold up a failover: its webhook %s runs only on %s, "+
					"and new pods are refused while it is down", h.Name, h.peers[0]),
			}))
		}
	}
	return all
}
