package compose

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// web runs on h2, and is never healthy. The password of ann is "test".
const portsFile = `
x-busybox: &busybox
  image: localhost/busybox:1
  stop_grace_period: 0s
  command: sh -c 'mkdir /tmp/admin; hostname | tee /tmp/admin/index.html > /tmp/index.html; httpd -f -p 80 -h /tmp'
services:
  web:
    <<: *busybox
    ports: ["2283:80", "127.0.0.1:2284:80", "50000-51000:50000-51000/udp"]
    healthcheck: {test: exit 1, start_period: 1h}
    deploy: {placement: {constraints: [node.hostname == h2]}}
  site:
    <<: *busybox
    expose: [80]
    labels:
      traefik.http.routers.site.rule: Host("ports.home.arpa")
      traefik.http.routers.admin.rule: Host("ports.home.arpa") && PathPrefix("/admin")
      traefik.http.routers.admin.middlewares: users
      traefik.http.middlewares.users.basicauth.users: ann:$$apr1$$H6uskkkW$$IgXLP6ewTrSuBkTrqE8wj/
`

// It needs the ports 80 and 443.
func TestPortsAndHosts(t *testing.T) {
	shows := func(host, line string, want ...string) {
		t.Helper()
		labtest.Shows(t, cluster.Lab, labtest.Patience, host, line, want...)
	}
	app := newProject(t, "ports", map[string]string{"compose.yaml": portsFile})
	app.must("up", "-d")
	for _, address := range []string{"10.77.0.1", "10.77.0.2", "10.77.0.3"} {
		shows("client", "curl -sS -m 5 "+address+":2283", "web")
	}
	shows("h1", "curl -sS -m 5 localhost:2284", "web")
	shows("h2", "curl -sS -m 5 localhost:2284", "web")
	cluster.Refused(t, "client", "curl", "-sS", "-m", "5", "10.77.0.2:2284")
	shows("h1", "rookery -n ports get service web-ports", "10.77.0.1,10.77.0.2,10.77.0.3")

	const curl = "curl -sSk -m 5 --connect-to ::10.77.0.3: -w %{http_code} "
	shows("client", curl+"http://ports.home.arpa/", "site", "200")
	shows("client", curl+"https://ports.home.arpa/admin/", "401")
	shows("client", curl+"-u ann:test https://ports.home.arpa/admin/", "site", "200")

	// A program of h3 takes the port later, and has another one first.
	program := newProject(t, "ports-program", map[string]string{"compose.yaml": `
services:
  program:
    image: localhost/busybox:1
    stop_grace_period: 0s
    command: sh -c 'echo program > /tmp/index.html; httpd -p 2285 -h /tmp; httpd -f -p 2283 -h /tmp'
    network_mode: host
    deploy: {placement: {constraints: [node.hostname == h3]}}`})
	program.must("up", "-d")
	shows("client", "curl -sS -m 5 10.77.0.3:2283", "program")
	poll.Until(t, labtest.Patience, "the status tells of the program", func() bool {
		out, _ := cluster.Run(t.Context(), "h3", "rookery", "status") // which fails while something is wrong
		return strings.Contains(out, "Service ports/web-ports does not answer at 2283/tcp")
	})
	shows("h3", "rookery net ports/web-ports", "50000-51000/udp", "2283/tcp stays with")

	other := newProject(t, "ports-other", nil)
	for ports, want := range map[string]string{
		"2285:80": "on h3, which keeps it", "50500:53/udp": "web-ports", "80:80": "needed by the Ingress ports/site",
	} {
		other.write("compose.yaml", `services: {web: {image: "localhost/busybox:1", ports: ["`+ports+`"]}}`)
		other.refused([]string{"up", "-d"}, want)
	}
	other.write("compose.yaml", `services: {web: {image: "localhost/busybox:1", expose: [80], x-rookery: {hosts: [ports.home.arpa]}}}`)
	contains(t, other.must("up", "--dry-run"), "ports.home.arpa", "share-with")
	cluster.Refused(t, "h1", "rookery", "get", "namespace", "ports-other")
}
