package translate

import (
	"fmt"
	"net/netip"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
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

func TestAGrantedTraefikServesTheProjectsOnItsNetworks(t *testing.T) {
	const file = `services: {web: {image: x, expose: [80], networks: [n], labels: {traefik.http.routers.a.rule: 'Host("a.example")'}}}
networks: {n: {external: true, name: %s}}`
	site, proxy := threePeers(), v1.PodTemplateSpec{}
	proxy.Namespace, proxy.Labels = "px", map[string]string{network{name: "proxy"}.label(): ""}
	proxy.Spec = v1.PodSpec{ServiceAccountName: "docker-socket.t", Containers: []v1.Container{{Image: "traefik:3"}}}
	site.Neighbours = []v1.PodTemplateSpec{proxy}
	translatedAt(t, site, fmt.Sprintf(file, "proxy")).wantFinding(compose.Warning, "services.web.labels", "px:docker-socket.t`")
	site.Granted = []string{"px:docker-socket.t"}
	for on, want := range map[string]int{"proxy": 0, "other": 1} {
		o := translatedAt(t, site, fmt.Sprintf(file, on))
		if got := len(objectsOf[*networkingv1.Ingress](o)); got != want {
			t.Errorf("on the network %s there are %d Ingresses", on, got)
		}
		web := objectOf[*appsv1.Deployment](o, "web")
		if web.Annotations[compose.ExposedAnnotation] != `{"web":[80]}` || web.Spec.Template.Annotations[compose.ExposedAnnotation] != "" {
			t.Errorf("want the exposed port outside the template: %v", web)
		}
	}
}

func TestAProgramThatControlsDockerIsTold(t *testing.T) {
	const socket = `volumes: ["/var/run/docker.sock:/var/run/docker.sock"]`
	for service, instead := range map[string]string{
		"image: portainer/portainer-ce:2.21, " + socket:                                "rookery console",
		"image: 'nas:5000/portainer/agent', " + socket:                                 "rookery console",
		"image: containrrr/watchtower, environment: {DOCKER_HOST: 'tcp://proxy:2375'}": "image-updates",
		"image: crazymax/swarm-cronjob, " + socket:                                     "CronJob",
		"image: portainer/portainer-ce, command: '-H tcp://192.0.2.7:2375'":            "",
		"image: grafana/agent, " + socket:                                              "",
	} {
		o := translated(t, "services: {s: {"+service+"}}")
		if (len(o.Ineffective) > 0) != (instead != "") {
			t.Errorf("%s: ineffective are %v", service, o.Ineffective)
		} else if instead != "" {
			o.wantFinding(compose.Warning, "services.s.image", instead)
		}
	}
}

func TestTraefikBehindTheSocketProxyOfAnotherProject(t *testing.T) {
	const edge = `services: {traefik: {image: traefik, command: ["--providers.docker.endpoint=tcp://proxy:2375"], ports: ["80:80"],
  networks: [socket], labels: {traefik.http.routers.a.rule: 'Host("a.example")'}}}
networks: {socket: {external: true}}`
	const web = `services: {web: {image: x, expose: [80], networks: [front], labels: {traefik.http.routers.a.rule: 'Host("a.example")'}}}
networks: {front: {external: true}}`
	site, proxy, traefik := threePeers(), v1.PodTemplateSpec{}, v1.PodTemplateSpec{}
	socket, front := network{name: "socket"}.label(), network{name: "front"}.label()
	proxy.Namespace, proxy.Labels, proxy.Spec.ServiceAccountName = "px", map[string]string{socket: ""}, "docker-socket.p"
	traefik.Namespace, traefik.Labels = "edge", map[string]string{socket: "", front: ""}
	traefik.Spec.Containers = []v1.Container{{Image: "traefik:3"}}
	site.Neighbours = []v1.PodTemplateSpec{proxy, traefik}
	translatedAt(t, site, edge).wantFinding(compose.Warning, "services.traefik.image", "px:docker-socket.p`")
	translatedAt(t, site, web).wantFinding(compose.Warning, "services.web.labels", "px:docker-socket.p`")
	for _, site.Granted = range [][]string{nil, {"px:docker-socket.p"}} {
		for _, file := range []string{edge, web} {
			if all := objectsOf[*networkingv1.Ingress](translatedAt(t, site, file)); len(all) > 0 {
				t.Errorf("granted %v: an Ingress takes Traefik's port: %v", site.Granted, all)
			}
		}
	}
}

func TestAProgramThatNeedsAGrantIsToldWhich(t *testing.T) {
	o := translated(t, `services: {heal: {image: willfarrell/autoheal, volumes: ["/run/docker.sock:/run/docker.sock"]}}`)
	o.wantFinding(compose.Warning, "services.heal.image", "--clusterrole rookery:docker-socket-restart --serviceaccount")
}
