package apiserver_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	clientrest "k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestUsersAreConfinedUntilTheNamespaceIsOpened(t *testing.T) {
	t.Parallel()
	p, ctx := start(t, raftstore.NewMemory()), t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const robot, operator = "system:serviceaccount:default:robot", "system:serviceaccount:tools:operator"
	edit := rbacv1.RoleRef{Kind: "ClusterRole", Name: "system:aggregate-to-edit"}
	must(p.admin.RbacV1().RoleBindings("default").Create(ctx, &rbacv1.RoleBinding{
		Name: "edit", RoleRef: edit, Subjects: []rbacv1.Subject{{Kind: "User", Name: "bob"}, {Kind: "User", Name: robot}},
	}, metav1.CreateOptions{}))
	must(p.admin.RbacV1().ClusterRoles().Create(ctx, &rbacv1.ClusterRole{
		Name: "founder", Rules: []rbacv1.PolicyRule{{Verbs: []string{"create"}, APIGroups: []string{""}, Resources: []string{"namespaces"}}},
	}, metav1.CreateOptions{}))
	for _, role := range []rbacv1.RoleRef{{Kind: "ClusterRole", Name: "founder"}, edit} {
		must(p.admin.RbacV1().ClusterRoleBindings().Create(ctx, &rbacv1.ClusterRoleBinding{
			Name: role.Name, RoleRef: role, Subjects: []rbacv1.Subject{{Kind: "User", Name: "eve"}, {Kind: "User", Name: operator}},
		}, metav1.CreateOptions{}))
	}
	server := p.listen(t)
	as := func(name string) kubernetes.Interface {
		cfg := clientrest.CopyConfig(server)
		cfg.TLSClientConfig = p.ca.sign(t, time.Now().Add(time.Hour), name)
		return client(t, cfg)
	}
	plain := corev1.PodTemplateSpec{
		Labels: map[string]string{"app": "a"}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "a", Image: "a"}}},
	}
	deployment := func(template *corev1.PodTemplateSpec) *appsv1.Deployment {
		selector := &metav1.LabelSelector{MatchLabels: plain.Labels}
		return &appsv1.Deployment{Name: "agent", Spec: appsv1.DeploymentSpec{Selector: selector, Template: *template}}
	}
	create := func(c kubernetes.Interface, template *corev1.PodTemplateSpec) (pod, workload error) {
		dry := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
		_, pod = c.CoreV1().Pods("default").Create(ctx, &corev1.Pod{Name: "a", Annotations: template.Annotations, Spec: template.Spec}, dry)
		_, workload = c.AppsV1().Deployments("default").Create(ctx, deployment(template), dry)
		return pod, workload
	}
	confined := func(err error) bool {
		return apierrors.IsForbidden(err) && strings.Contains(fmt.Sprint(err), "only an administrator")
	}
	for _, name := range []string{"bob", robot, "eve", operator} {
		poll.NoError(t, patience, func() error { err, _ := create(as(name), &plain); return err })
	}

	for what, change := range map[string]func(*corev1.PodTemplateSpec){
		"privileges": func(t *corev1.PodTemplateSpec) {
			t.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Privileged: new(true)}
		},
		"a path": func(t *corev1.PodTemplateSpec) {
			t.Spec.Volumes = []corev1.Volume{{Name: "v", HostPath: &corev1.HostPathVolumeSource{Path: "/"}}}
		},
		"a share": func(t *corev1.PodTemplateSpec) {
			t.Spec.Volumes = []corev1.Volume{{Name: "v", NFS: &corev1.NFSVolumeSource{Server: "nas", Path: "/"}}}
		},
		"a device": func(t *corev1.PodTemplateSpec) {
			t.Annotations = map[string]string{podoptions.Annotation: `{"containers": {"a": {"devices": [{"path": "/dev/sda"}]}}}`}
		},
	} {
		template := plain.DeepCopy()
		change(template)
		for name, want := range map[string]bool{"bob": true, robot: true, "eve": true, operator: false} {
			pod, workload := create(as(name), template)
			shared := strings.Contains(fmt.Sprint(pod), "separate namespaces") // see below
			if confined(pod) != want || confined(workload) != want || !want && pod != nil && !shared {
				t.Errorf("%s with %s: %v; %v", name, what, pod, workload)
			}
		}
	}

	// An administrator's privileged workload does not get beside a user, in either order.
	agent := plain.DeepCopy()
	agent.Spec.HostPID = true
	must(p.admin.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{Name: "agents"}, metav1.CreateOptions{}))
	must(p.admin.AppsV1().Deployments("agents").Create(ctx, deployment(agent), metav1.CreateOptions{}))
	_, binding := p.admin.RbacV1().RoleBindings("agents").Create(ctx, &rbacv1.RoleBinding{
		Name: "edit", RoleRef: edit, Subjects: []rbacv1.Subject{{Kind: "User", Name: "bob"}},
	}, metav1.CreateOptions{})
	_, workload := create(p.admin, agent)
	for _, err := range []error{binding, workload} {
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "separate namespaces") {
			t.Errorf("sharing a namespace: %v", err)
		}
	}

	must(p.admin.RbacV1().RoleBindings("agents").Create(ctx, &rbacv1.RoleBinding{
		Name: "edit", RoleRef: edit, Subjects: []rbacv1.Subject{{Kind: "User", Name: "bob"}},
	}, metav1.CreateOptions{FieldManager: confinement.RestoreManager}))

	// Nor does a ServiceAccount with rights in the whole cluster.
	_, account := p.admin.RbacV1().ClusterRoleBindings().Create(ctx, &rbacv1.ClusterRoleBinding{
		Name: "robot", RoleRef: edit, Subjects: []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: "default", Name: "robot"}},
	}, metav1.CreateOptions{})
	must(p.admin.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{Name: "tools"}, metav1.CreateOptions{}))
	_, user := p.admin.RbacV1().RoleBindings("tools").Create(ctx, &rbacv1.RoleBinding{
		Name: "edit", RoleRef: edit, Subjects: []rbacv1.Subject{{Kind: "User", Name: "bob"}},
	}, metav1.CreateOptions{})
	for _, err := range []error{account, user} {
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "act as that ServiceAccount") {
			t.Errorf("sharing a namespace with an operator: %v", err)
		}
	}

	// An editor of the whole cluster does not become a controller.
	system := as("eve").CoreV1()
	_, secrets := system.Secrets("kube-system").List(ctx, metav1.ListOptions{})
	_, accounts := system.ServiceAccounts("kube-system").Create(ctx, &corev1.ServiceAccount{Name: "a"}, metav1.CreateOptions{})
	disguised := clientrest.CopyConfig(server)
	disguised.TLSClientConfig = p.ca.sign(t, time.Now().Add(time.Hour), "eve")
	disguised.Impersonate.UserName = "system:serviceaccount:kube-system:replicaset-controller"
	impersonation, _ := create(client(t, disguised), agent)
	for _, err := range []error{secrets, accounts, impersonation} {
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "users can only view it") {
			t.Errorf("an editor in kube-system: %v", err)
		}
	}
	open := map[string]string{podoptions.EnforceLabel: "privileged"}
	must(p.admin.CoreV1().Namespaces().Update(ctx, &corev1.Namespace{Name: "kube-system", Labels: open}, metav1.UpdateOptions{}))
	poll.NoError(t, patience, func() error { _, err := system.Secrets("kube-system").List(ctx, metav1.ListOptions{}); return err })

	// Where both have met before, the workload stays the administrator's.
	must(p.admin.CoreV1().Namespaces().Update(ctx, &corev1.Namespace{Name: "default", Labels: open}, metav1.UpdateOptions{}))
	must(p.admin.AppsV1().Deployments("default").Create(ctx, deployment(agent), metav1.CreateOptions{}))
	must(p.admin.CoreV1().Pods("default").Create(ctx, &corev1.Pod{Name: "agent", Spec: agent.Spec}, metav1.CreateOptions{}))
	poll.Until(t, patience, "the label is seen", func() bool { _, err := create(as("bob"), agent); return !confined(err) })
	must(p.admin.CoreV1().Namespaces().Update(ctx, &corev1.Namespace{Name: "default"}, metav1.UpdateOptions{}))
	poll.Until(t, patience, "the label is gone", func() bool { _, err := create(as("bob"), agent); return confined(err) })
	agent.Spec.Containers[0].Image = "b"
	must(p.admin.AppsV1().Deployments("default").Update(ctx, deployment(agent), metav1.UpdateOptions{}))
	bob := as("bob")
	patch := func(text string) error {
		_, err := bob.AppsV1().Deployments("default").Patch(ctx, "agent", types.StrategicMergePatchType, []byte(text), metav1.PatchOptions{})
		return err
	}
	must(nil, patch(`{"spec": {"replicas": 2, "template": {"metadata": {"annotations": {"restarted": "now"}}}}}`))
	const newImage = `{"spec": {"template": {"spec": {"containers": [{"name": "a", "image": "mine"}]}}}}`
	_, founded := as("eve").CoreV1().Namespaces().Create(ctx, &corev1.Namespace{Name: "mine", Labels: open}, metav1.CreateOptions{})
	for what, err := range map[string]error{
		"another image": patch(newImage), "an open namespace": founded,
		"exec": bob.CoreV1().RESTClient().Post().Namespace("default").Resource("pods").Name("agent").SubResource("exec").
			Param("command", "sh").Param("stdout", "true").Do(ctx).Error(),
	} {
		if !confined(err) {
			t.Errorf("%s: %v", what, err)
		}
	}

	must(p.admin.CoreV1().Namespaces().Update(ctx, &corev1.Namespace{Name: "default", Labels: open}, metav1.UpdateOptions{}))
	poll.NoError(t, patience, func() error { return patch(newImage) })
}
