package apiserver

import (
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	rbac "k8s.io/kubernetes/pkg/apis/rbac/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
)

// socketRoles are those of the sidecar that serves docker.sock. The role admin has all their rights, so it may bind
// them in its namespace.
func socketRoles() []rbacv1.ClusterRole {
	return []rbacv1.ClusterRole{
		{ObjectMeta: metav1.ObjectMeta{Name: carried.SocketRole}, Rules: []rbacv1.PolicyRule{
			rbac.NewRule("list", "watch").Groups("").Resources("pods", "services").RuleOrDie(),
			rbac.NewRule("list").Groups("").Resources("persistentvolumeclaims").RuleOrDie(),
			rbac.NewRule("list").Groups("").Resources("configmaps").Names("compose-project").RuleOrDie(),
			rbac.NewRule("get").Groups("").Resources("secrets").Names(carried.LabelsSecret).RuleOrDie(),
			rbac.NewRule("list").Groups("apps").Resources("deployments", "replicasets", "daemonsets").RuleOrDie(),
			rbac.NewRule("list").Groups("batch").Resources("jobs").RuleOrDie(),
			rbac.NewRule("get").Groups("").Resources("pods/log", "pods/stats").RuleOrDie(),
			rbac.NewRule("create").Groups("").Resources("events").RuleOrDie(),
		}},
		{ObjectMeta: metav1.ObjectMeta{Name: carried.SocketRestartRole}, Rules: []rbacv1.PolicyRule{
			rbac.NewRule("create").Groups("").Resources("pods/restart").RuleOrDie(),
			workloadOrderRule("restart"),
		}},
		{ObjectMeta: metav1.ObjectMeta{Name: carried.SocketStartStopRole}, Rules: []rbacv1.PolicyRule{
			rbac.NewRule("create").Groups("").Resources("pods/start", "pods/stop").RuleOrDie(),
			workloadOrderRule("start"),
		}},
		{ObjectMeta: metav1.ObjectMeta{Name: carried.SocketExecRole}, Rules: []rbacv1.PolicyRule{
			rbac.NewRule("get", "create").Groups("").Resources("pods/exec").RuleOrDie(),
			rbac.NewRule("get").Groups("").Resources("pods/top").RuleOrDie(),
		}},
	}
}
