package translate

import (
	"net/netip"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/rundigitalplatform/rookery/compose"
)

func TestASidecarServesTheSocket(t *testing.T) {
	o := translated(t, `services:
  ui: {image: x, volumes: ["/run/podman/podman.sock:/var/run/docker.sock"]}
  web: {image: x, expose: [80], labels: {traefik.http.routers.a.rule: 'Host("a.example")'}}`)
	o.wantFinding(compose.Warning, "services.ui.volumes", ":docker-socket.ui`")
	if m := o.container("ui").VolumeMounts; len(m) != 1 || m[0].Name != socketName || m[0].MountPath != "/var/run/docker.sock" {
		t.Errorf("the service mounts %v, want the socket alone", m)
	}
	spec, binding := o.template("ui").Spec, objectOf[*rbacv1.RoleBinding](o, "docker-socket.ui")
	if *spec.AutomountServiceAccountToken || binding.Subjects[0].Name != spec.ServiceAccountName {
		t.Errorf("the pod is %v, and its binding %v", spec, binding)
	}
	if len(o.template("web").Spec.InitContainers) != 0 || len(objectsOf[*networkingv1.Ingress](o)) != 1 {
		t.Error("the other service has a sidecar, or no Ingress")
	}
}

func TestTraefikWithASocketServesItsLabels(t *testing.T) {
	o := translated(t, `services:
  proxy: {image: traefik, ports: ["80:80"], volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}
  web: {image: x, expose: [80], labels: {traefik.http.routers.a.rule: 'Host("a.example")'}}`)
	o.wantFinding(compose.Note, "services.proxy.image", "no Ingresses")
	if all := objectsOf[*networkingv1.Ingress](o); len(all) > 0 {
		t.Errorf("there are Ingresses: %v", all)
	}
}

func TestTheSocketNeedsTheAPI(t *testing.T) {
	o := translated(t, `services: {ui: {image: x, network_mode: none, volumes: ["/run/docker.sock:/run/docker.sock"]}}`)
	o.wantFinding(compose.Refusal, "services.ui.volumes", "not internal")
}

func TestTheSocketOnAnInternalNetworkReachesOnlyTheAPI(t *testing.T) {
	const file = `services: {ui: {image: x, networks: [n], volumes: ["/run/docker.sock:/run/docker.sock"]}}
networks: {n: {internal: true}}`
	site := threePeers()
	translatedAt(t, site, file).wantFinding(compose.Refusal, "services.ui.volumes", "administrator")
	site.API = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:6443"), netip.MustParseAddrPort("192.0.2.2:6443")}
	rule := objectOf[*networkingv1.NetworkPolicy](translatedAt(t, site, file), "docker-socket.ui").Spec.Egress[0]
	if len(rule.To) != 1 || rule.To[0].IPBlock.CIDR != "192.0.2.0/24" || rule.Ports[0].Port.IntVal != 6443 {
		t.Errorf("it reaches %v", rule)
	}
}
