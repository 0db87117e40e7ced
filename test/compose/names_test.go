package compose

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The services are on different peers. The first thing that web does is to ask db, once.
const namesFile = `
x-busybox: &busybox {image: localhost/busybox:1, stop_grace_period: 0s}
services:
  my_db:
    <<: *busybox
    command: sh -c 'echo ${ANSWER:-one} > /tmp/index.html; httpd -p 5432 -h /tmp; httpd -f -p 5433 -h /tmp'
    healthcheck: {test: wget -qO- 127.0.0.1:5433, interval: 1s, retries: 100}
    networks: [back]
    deploy: {placement: {constraints: [node.hostname == h2]}}
  web:
    <<: *busybox
    command: sh -c 'wget -qO /tmp/first my_db:5432; cp /tmp/first /tmp/index.html; httpd -f -p 80 -h /tmp'
    depends_on: {my_db: {condition: service_healthy}}
    healthcheck: {test: exit 1, start_period: 1h}
    networks: [back, proxy]
    links: ["my_db:database"]
    extra_hosts: ["host.docker.internal:host-gateway"]
    deploy: {placement: {constraints: [node.hostname == h3]}}
networks:
  back: {internal: true}
  proxy: {external: true, name: names_proxy}
`

const namesProxyFile = `
services:
  proxy: {image: localhost/busybox:1, stop_grace_period: 0s, command: sleep 1000, networks: [names_proxy]}
networks:
  names_proxy: {external: true}
`

func TestNamesAndNetworks(t *testing.T) {
	t.Parallel()
	app := newProject(t, "names", map[string]string{"compose.yaml": namesFile})
	front := newProject(t, "names-front", map[string]string{"compose.yaml": namesProxyFile})
	front.must("up", "-d")
	app.must("up", "-d")
	eventually := func(p *project, service, script, want string) {
		t.Helper()
		poll.Until(t, labtest.Patience, script+" prints "+want, func() bool {
			out, err := p.run(t.Context(), "exec", "-T", service, "sh", "-c", script)
			return err == nil && strings.Contains(out, want)
		})
	}

	// Another project reaches web, which is never healthy, by the shared network.
	eventually(front, "proxy", "timeout 5 wget -qO- web", "one")
	// testdata/names has what can be compared with Docker Compose.
	contains(t, app.sh("web", `set -e; cat /etc/resolv.conf
		for name in database my_db.names_back tasks.my_db; do wget -qO- $name:5433; done
		ping -c 1 host.docker.internal; ping -c 1 10.77.0.100
		ping -c 1 names-web-1 | grep -F "($(hostname -i))"`),
		"nameserver 127.0.0.11", "ndots:0", strings.Repeat("one\n", 3))

	address := strings.TrimSpace(app.sh("web", `ping -c 1 my_db | sed -n '1s/.*(\(.*\)).*/\1/p'`))
	contains(t, front.sh("proxy", "wget -qO- my_db:5432 2>&1; timeout 1 wget -qO- "+address+":5432 || echo isolated"),
		"bad address", "isolated")
	contains(t, app.sh("my_db", "wget -qO- web; timeout 5 wget -qO- "+address+":5432; ping -c 1 -W 1 10.77.0.100 || echo internal"),
		"one\none\n", "internal")

	// The address outlasts the pod.
	app.write(".env", "ANSWER=two\n")
	app.must("up", "-d", "--no-deps", "my_db")
	eventually(app, "web", "timeout 5 wget -qO- "+address+":5432", "two")
}
