package users

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/reply"
)

// plan is what a grant does beside its binding.
type plan struct {
	level      string // of Pod Security, for the namespace; "": that stays as it is
	rawSockets bool
	answer     adminwire.UserChange
}

// planGrant changes nothing. It refuses a role that would make the user root, unless that is asked for.
func (a asked) planGrant(name string, role adminwire.Role) (p plan, _ error) {
	err := a.roles.grant(a.Context(), name, role, metav1.DryRunAll)
	if err != nil && !apierrors.HasStatusCause(err, confinement.SharingCause) { // the obstacles below name that workload
		return p, err
	}
	granted, err := a.roles.clusterRole(a.Context(), role.Name)
	if err != nil || !confinement.Rules(granted.Rules).RunPods() || role == (adminwire.Role{Name: "cluster-admin"}) {
		return p, err
	}
	root := fmt.Sprintf("With the role %s, %s can become root on every machine.", role, name)
	accepted := a.URL.Query().Get(adminwire.Unconfined) == "true"
	if role.Namespace == "" && !accepted {
		return p, reply.Errorf(http.StatusPreconditionRequired, "%s Nothing was changed. Give the role in one namespace", root)
	} else if role.Namespace == "" {
		return plan{answer: adminwire.UserChange{Warning: root}}, nil
	}
	namespace, err := a.client.CoreV1().Namespaces().Get(a.Context(), role.Namespace, metav1.GetOptions{})
	if err != nil {
		return p, err
	}
	obstacles, rawSockets, err := a.obstacles(namespace, granted.Rules)
	switch {
	case err != nil:
		return p, err
	case confinement.Enforced(namespace) && len(obstacles) == 0:
		p.answer.Note = fmt.Sprintf("%s is confined by the Pod Security level of the namespace %s.", name, namespace.Name)
	case accepted:
		p.level, p.answer.Warning = "privileged", root
	case len(obstacles) > 0:
		return p, reply.Errorf(http.StatusPreconditionRequired, "%s would be root on every machine, because the "+
			"namespace %s cannot be confined: %s. Nothing was changed. Remove the cause, or choose the role view",
			name, namespace.Name, strings.Join(obstacles, "; "))
	default:
		p.level, p.rawSockets = "baseline", rawSockets
		p.answer.Note = fmt.Sprintf("The namespace %s now enforces the Pod Security level baseline: its pods get no "+
			"paths, devices or network of the machines, whoever deploys them.", namespace.Name)
	}
	lost, err := a.lostSiteNames(namespace.Name)
	p.answer.Warning = strings.TrimSpace(p.answer.Warning + "\n" + lost)
	return p, err
}

// obstacles are the reasons why the level baseline would stop a workload, or would not hold a user with these rules.
func (a asked) obstacles(namespace *corev1.Namespace, rules confinement.Rules) (all []string, rawSockets bool, _ error) {
	workloads, err := confinement.Workloads(a.Context(), a.client, namespace.Name)
	if err != nil {
		return nil, false, err
	}
	if confinement.Enforced(namespace) { // only a pod from before the level can have more
		workloads = slices.DeleteFunc(workloads, func(w confinement.Workload) bool { return w.Kind != "pod" })
	}
	needs, err := confinement.NeedsOf(workloads)
	if err != nil {
		return nil, false, err
	}
	all = append(needs.Machine, confinement.ReadRBAC(a.api.Informers().Rbac().V1()).Escapes(namespace.Name, rules)...)
	if namespace.Labels[podoptions.EnforceLabel] == "privileged" {
		all = append(all, "it has the label "+podoptions.EnforceLabel+"=privileged")
	}
	for _, peer := range a.site.Peers() {
		if peer.OtherVersion && (needs.RawSockets || needs.TimeZone) && !confinement.Enforced(namespace) {
			all = append(all, peer.Name+" runs another version, and might refuse its Compose services until the upgrade is done")
		}
	}
	return all, needs.RawSockets, nil
}

// carryOut labels the namespace before it binds the role, so that the user is never unconfined.
func (a asked) carryOut(p plan, name string, role adminwire.Role) error {
	if p.level != "" {
		meta := map[string]map[string]string{"labels": {podoptions.EnforceLabel: p.level}}
		if p.rawSockets {
			meta["annotations"] = map[string]string{podoptions.RawSocketsAnnotation: "true"}
		}
		patch, err := json.Marshal(map[string]any{"metadata": meta})
		if err == nil {
			_, err = a.client.CoreV1().Namespaces().Patch(a.Context(), role.Namespace, types.MergePatchType, patch,
				metav1.PatchOptions{FieldManager: "rookery-users"})
		}
		if err != nil {
			return fmt.Errorf("label the namespace %s: %w", role.Namespace, err)
		}
	}
	return a.roles.grant(a.Context(), name, role)
}
