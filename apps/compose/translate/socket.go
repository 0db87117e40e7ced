package translate

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose"
)

const (
	// socketName is that of the sidecar which serves Docker's API, and of the volume with its socket.
	socketName = compose.SocketVolume
	socketFile = "docker.sock"
	// tokenVolume has the sidecar's credentials. No other container mounts it.
	tokenVolume = socketName + "-token"
)

func (p *pod) hasSocket() bool {
	return slices.ContainsFunc(p.template.Spec.Volumes, func(v v1.Volume) bool { return v.Name == socketName })
}

// socketAccount is the ServiceAccount whose rights the pod's socket has.
func (p *pod) socketAccount() string { return compose.SocketAccountPrefix + p.name }

// mountSocket mounts the sidecar's socket in place of a container engine's.
func (m *mounting) mountSocket(u user) {
	u.attach(socketName, v1.VolumeSource{EmptyDir: &v1.EmptyDirVolumeSource{Medium: v1.StorageMediumMemory}}, socketFile)
	const text = "%s is read-only, and shows %s containers on all peers, without their variables. " +
		"Restarting, stopping or entering them needs a grant, and creating them is refused"
	if account := m.plan.Namespace + ":" + u.pod.socketAccount(); slices.Contains(m.site.Granted, account) {
		m.note(u.mount.key, text, u.mount.Source, "all projects'")
	} else {
		m.warn(u.mount.key, text+". %s", u.mount.Source, "this project's", grantAdvice(account))
	}
}

// grantAdvice takes a ServiceAccount as NAMESPACE:NAME.
func grantAdvice(account string) string {
	return fmt.Sprintf("An administrator can show it all projects: `rookery create clusterrolebinding %s --clusterrole %s "+
		"--serviceaccount %s`", strings.Replace(account, ":", ".", 1), carried.SocketRole, account)
}

// sockets gives each pod that mounts the socket its sidecar, with the right to read the namespace. All workloads name
// their exposed ports, since another project's socket may show them.
func (t *translation) sockets() {
	for _, p := range t.pods {
		exposed := map[string][]int32{}
		for _, s := range p.services {
			if ports := t.exposedPorts(s); len(ports) > 0 {
				exposed[s.container.Name] = ports
			}
		}
		if len(exposed) > 0 {
			text, _ := json.Marshal(exposed) // numbers cannot fail
			p.annotations[compose.ExposedAnnotation] = string(text)
		}
		if !p.hasSocket() {
			continue
		}
		t.admitToAPI(p)
		account, spec := p.socketAccount(), &p.template.Spec
		spec.ServiceAccountName, spec.InitContainers = account, append(spec.InitContainers, socketSidecar())
		p.addVolume(tokenVolume, socketCredentials())
		t.add(&v1.ServiceAccount{ObjectMeta: t.metaFor(p, account)})
		t.add(&rbacv1.RoleBinding{
			ObjectMeta: t.metaFor(p, account),
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: carried.SocketRole},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: t.plan.Namespace, Name: account}},
		})
	}
}

// admitToAPI lets the sidecar of a pod on internal networks reach the API. It names the peers' subnets, so that it holds
// for one that is away, joins later or gets another lease.
func (t *translation) admitToAPI(p *pod) {
	owner := p.networkOwner()
	if key := p.services[0].key("volumes"); !allInternal(t.networksOf(owner.ServiceConfig)) {
		return
	} else if owner.NetworkMode == noNetwork || len(t.site.API) == 0 {
		t.refuse(key, "docker.sock is served from the cluster's API, which a service cannot reach with network_mode: none, "+
			"and from internal networks only after an administrator's `up`: add a network that is not internal")
		return
	}
	subnets := map[string]bool{}
	for _, at := range t.site.API {
		bits := 64
		if at.Addr().Is4() {
			bits = 24
		}
		subnets[netip.PrefixFrom(at.Addr(), bits).Masked().String()] = true
	}
	port, sorted := intstr.FromInt32(int32(t.site.API[0].Port())), slices.Sorted(maps.Keys(subnets))
	rule := networkingv1.NetworkPolicyEgressRule{
		Ports: []networkingv1.NetworkPolicyPort{{Protocol: new(v1.ProtocolTCP), Port: &port}},
	}
	for _, subnet := range sorted {
		rule.To = append(rule.To, networkingv1.NetworkPolicyPeer{IPBlock: &networkingv1.IPBlock{CIDR: subnet}})
	}
	t.add(&networkingv1.NetworkPolicy{ObjectMeta: t.metaFor(p, p.socketAccount()), Spec: networkingv1.NetworkPolicySpec{
		PodSelector: metav1.LabelSelector{MatchLabels: p.network().selector()},
		PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeEgress},
		Egress:      []networkingv1.NetworkPolicyEgressRule{rule},
	}})
	t.warn(owner.key("networks"), "they are internal, but docker.sock needs the cluster's API: the service reaches port "+
		"%s/tcp in %s. Run `up` again when a peer is in another subnet", &port, listed(sorted))
}

// socketSidecar meets the Pod Security level restricted.
func socketSidecar() v1.Container {
	const socket = "/socket/" + socketFile
	return v1.Container{
		Name: socketName, Image: carried.SocketImage, ImagePullPolicy: v1.PullIfNotPresent,
		Command: []string{carried.SocketProgram, "serve", socket, "/account"},
		VolumeMounts: []v1.VolumeMount{
			{Name: socketName, MountPath: "/socket"}, {Name: tokenVolume, MountPath: "/account", ReadOnly: true},
		},
		// The others mount the socket's inode. So they start when it exists, and again when there is a new one.
		StartupProbe: &v1.Probe{
			ProbeHandler:  v1.ProbeHandler{Exec: &v1.ExecAction{Command: []string{carried.SocketProgram, "probe", socket}}},
			PeriodSeconds: 1, TimeoutSeconds: 30, FailureThreshold: 60,
		},
		RestartPolicy: new(v1.ContainerRestartPolicyAlways),
		RestartPolicyRules: []v1.ContainerRestartRule{{
			Action:    v1.ContainerRestartRuleActionRestartAllContainers,
			ExitCodes: &v1.ContainerRestartRuleOnExitCodes{Operator: v1.ContainerRestartRuleOnExitCodesOpNotIn},
		}},
		SecurityContext: &v1.SecurityContext{
			RunAsUser: new(int64(65531)), RunAsGroup: new(int64(65531)), RunAsNonRoot: new(true),
			AllowPrivilegeEscalation: new(false), Capabilities: &v1.Capabilities{Drop: []v1.Capability{"ALL"}},
			SeccompProfile: &v1.SeccompProfile{Type: v1.SeccompProfileTypeRuntimeDefault},
		},
	}
}

func socketCredentials() v1.VolumeSource {
	var pod v1.DownwardAPIProjection
	for _, field := range []string{"namespace", "name", "uid"} {
		pod.Items = append(pod.Items,
			v1.DownwardAPIVolumeFile{Path: field, FieldRef: &v1.ObjectFieldSelector{FieldPath: "metadata." + field}})
	}
	return v1.VolumeSource{Projected: &v1.ProjectedVolumeSource{Sources: []v1.VolumeProjection{
		{ServiceAccountToken: &v1.ServiceAccountTokenProjection{Path: "token"}},
		{ConfigMap: &v1.ConfigMapProjection{LocalObjectReference: v1.LocalObjectReference{Name: "kube-root-ca.crt"}}},
		{DownwardAPI: &pod},
	}}}
}
