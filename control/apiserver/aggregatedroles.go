package apiserver

import (
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
)

// aggregatedRoles extend the roles view, edit and admin by the kinds that Rookery has built in and Kubernetes has not.
// They add the operator, who is a viewer that may start, stop and restart containers. Edit includes view,
// and admin includes edit. Gateways and ListenerSets open ports on the peers, so only an
// administrator of the cluster writes them.
func aggregatedRoles() []rbacv1.ClusterRole {
	const snapshots, gateways = "snapshot.storage.k8s.io", "gateway.networking.k8s.io"
	read, write := []string{"get", "list", "watch"}, []string{"create", "update", "patch", "delete", "deletecollection"}
	rule := func(verbs []string, group string, resources ...string) rbacv1.PolicyRule {
		return rbacv1.PolicyRule{Verbs: verbs, APIGroups: []string{group}, Resources: resources}
	}
	role := func(to string, rules ...rbacv1.PolicyRule) rbacv1.ClusterRole {
		return rbacv1.ClusterRole{Rules: rules, ObjectMeta: metav1.ObjectMeta{Name: "system:rookery:aggregate-to-" + to, Labels: aggregatedTo(to)}}
	}
	return []rbacv1.ClusterRole{
		role("view", rule(read, snapshots, "volumesnapshots"),
			rule([]string{"get"}, "", "pods/stats"),
			rule(read, "rookery.io", "checkpoints"),
			rule(read, "delivery.rookery.io", "sources"),
			rule(read, gateways, "gateways", "listenersets", "httproutes", "grpcroutes", "tlsroutes", "backendtlspolicies", "referencegrants")),
		role("operator", rule([]string{"create"}, "", "pods/start", "pods/stop", "pods/restart"), workloadOrderRule("start", "restart")),
		{ObjectMeta: metav1.ObjectMeta{Name: carried.OperatorRole}, AggregationRule: &rbacv1.AggregationRule{
			ClusterRoleSelectors: []metav1.LabelSelector{{MatchLabels: aggregatedTo("view")}, {MatchLabels: aggregatedTo("operator")}},
		}},
		role("edit", rule(write, snapshots, "volumesnapshots"),
			rule([]string{"create"}, "", "pods/start", "pods/stop", "pods/restart", "pods/kill", "pods/pause", "pods/unpause"),
			workloadOrderRule("start", "restart"),
			rule([]string{"get"}, "", "pods/top"),    // not for view: command lines have passwords
			rule(write, "rookery.io", "checkpoints"), // not their status, which names the data that is restored
			rule(write, gateways, "httproutes", "grpcroutes", "tlsroutes", "backendtlspolicies")),
		// A Source acts as any ServiceAccount of its namespace, which an admin may impersonate anyway. Its status names
		// checkpoints that Rookery restores with its own rights, so no role may write that.
		role("admin", rule(write, gateways, "referencegrants"), rule(write, "delivery.rookery.io", "sources")),
	}
}

// workloadOrderRule allows these verbs for containers that need new pods.
func workloadOrderRule(verbs ...string) rbacv1.PolicyRule {
	rule := rbacv1.PolicyRule{Verbs: []string{"create"}, APIGroups: []string{"apps", "batch"}}
	for _, verb := range verbs {
		rule.Resources = append(rule.Resources, "deployments/"+verb, "daemonsets/"+verb, "jobs/"+verb)
	}
	return rule
}

// aggregatedTo is the label of a role whose rules another one has too. Only Kubernetes' own roles use its domain.
func aggregatedTo(role string) map[string]string {
	if role == "operator" {
		return map[string]string{"rookery.io/aggregate-to-operator": "true"}
	}
	return map[string]string{"rbac.authorization.k8s.io/aggregate-to-" + role: "true"}
}
