package compose

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const socketProject = `
x-client: &client
  image: localhost/docker-clients:1
  user: "1000"
  restart: always
  stop_grace_period: 1s
  volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
services:
  cli:
    <<: *client
    command: docker events --format '{{.Action}} {{.Actor.Attributes.name}}'
  proxy:
    <<: *client
    image: localhost/traefik:3
    command: traefik --providers.docker.exposedbydefault=false --entrypoints.web.address=:8000
  my_web:
    image: localhost/busybox:1
    command: sh -c 'echo served >/index.html; echo out; echo err >&2; exec httpd -f -p 81 -h /'
    environment: {PASSWORD: hunter2}
    expose: [81]
    stop_grace_period: 1s
    healthcheck: {test: "true", interval: 2s}
    labels: {traefik.enable: "true", traefik.http.routers.web.rule: 'Host("proxy")'}
    deploy: {placement: {constraints: [node.hostname == h1]}}
`

// loadDockerClients loads an image with Docker's command line, Traefik and a shell.
func loadDockerClients(t *testing.T) {
	const dir = "../../bin/docker-clients/bin/"
	libraries, err := exec.CommandContext(t.Context(), "ldd", dir+"docker").Output()
	if err != nil {
		t.Fatalf("run `make bin/docker-clients`: %v", err)
	}
	files := map[string]string{"/bin/docker": dir + "docker", "/bin/traefik": dir + "traefik", "/bin/sh": "/bin/busybox"}
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		files[path] = path
	}
	spec := image.Spec{Names: []string{"localhost/docker-clients:1", "localhost/traefik:3"}, Env: []string{"PATH=/bin"}}
	for path, source := range files {
		data, err := os.ReadFile(source)
		if err != nil {
			t.Fatal(err)
		}
		spec.Files = append(spec.Files, image.File{Path: path, Mode: 0o755, Data: data})
	}
	archive := filepath.Join(t.TempDir(), "clients.tar")
	if err := image.WriteFile(archive, spec); err != nil {
		t.Fatal(err)
	}
	cluster.Must(t, "h1", "rookery", "image", "load", archive)
}

func TestDockerSocket(t *testing.T) {
	labtest.Soak(t)
	loadDockerClients(t)
	newProject(t, "neighbour", map[string]string{
		"compose.yaml": "services: {db: {image: localhost/busybox:1, command: sleep infinity}}",
	}).must("up", "-d")
	p := newProject(t, "sock", map[string]string{"compose.yaml": socketProject})
	p.must("up", "-d", "--wait", "my_web")
	cluster.Sh(t, "h1", "rookery cordon h1 h3")
	out, err := p.run(t.Context(), "up", "-d", "--wait")
	cluster.Sh(t, "h1", "rookery uncordon h1 h3")
	if err != nil {
		t.Fatal(err, out)
	}
	prints := func(want string, args ...string) {
		t.Helper()
		labtest.Eventually(t, labtest.Patience, func() error {
			out, err := p.run(t.Context(), args...)
			if !regexp.MustCompile(want).MatchString(out) {
				return fmt.Errorf("%v prints %q (%v), want %s", args, out, err, want)
			}
			return nil
		})
	}
	shows := func(script, want string) {
		t.Helper()
		prints(want, "exec", "-T", "cli", "sh", "-c", script+" 2>&1 || :")
	}
	const throughTraefik = "wget -qO- http://proxy:8000"
	shows("docker version", "Server: Rookery")
	shows("docker info", "Running: 3")
	shows("docker ps -f label=traefik.enable", `\(healthy\) +81/tcp +sock-my_web-1`)
	shows("docker logs sock-my_web-1", "out\nerr|err\nout")
	shows("docker stats --no-stream sock-proxy-1", `MiB / `)
	shows("docker network inspect sock_default", "sock-proxy-1")
	shows("docker image inspect localhost/busybox:1", "sha256:")
	shows("docker inspect -f '{{range .Mounts}}{{.Type}} {{.Destination}}{{end}}' sock-cli-1", "^bind /var/run/docker.sock")
	shows("docker volume ls", "^DRIVER +VOLUME NAME\\s*$")
	shows("docker inspect neighbour-db-1", "(?i)no such")
	shows("docker rm -f sock-my_web-1", "is refused")
	shows("docker restart sock-my_web-1", "rookery:docker-socket-restart")
	shows("docker exec sock-my_web-1 true", "rookery:docker-socket-exec")
	shows("docker stop sock-my_web-1", "rookery:docker-socket-start-stop")
	shows(throughTraefik, "served")
	if out := p.sh("cli", "docker inspect sock-my_web-1; cat /proc/mounts"); strings.Contains(out, "hunter2") ||
		strings.Contains(out, "account") {
		t.Errorf("the client sees a variable or a token: %s", out)
	}
	contains(t, cluster.Sh(t, "h1", "rookery -n sock get events"), "DockerRequestRefused")
	contains(t, p.must("run", "--rm", "-T", "cli", "docker", "ps", "-a"), "sock-cli-run-")

	const account = " --serviceaccount sock:docker-socket.cli"
	cluster.Sh(t, "h1", "rookery create clusterrolebinding sock --clusterrole rookery:docker-socket"+account)
	cluster.Sh(t, "h1", "rookery -n sock create rolebinding restart --clusterrole rookery:docker-socket-restart"+account)
	cluster.Sh(t, "h1", "rookery -n sock create rolebinding tenant --clusterrole admin --user tenant")
	labtest.Eventually(t, labtest.Patience, func() error { // a namespace's admin may do what `up` does
		_, err := cluster.Run(t.Context(), "h1", "sh", "-c",
			"rookery -n sock create rolebinding own --as tenant --clusterrole rookery:docker-socket"+account)
		return err
	})
	shows("docker ps", "neighbour-db-1")
	shows("docker restart neighbour-db-1", "is refused")

	cluster.Sh(t, "h1", "rookery -n sock create rolebinding exec --clusterrole rookery:docker-socket-exec"+account)
	shows("echo in | docker exec -i sock-my_web-1 sh -c 'cat; exit 3'; echo $?", "^in\n3")
	shows("docker kill sock-my_web-1", "is refused")
	tryDockerOnAPeer(t)

	// Streams outlast the daemon.
	start := func(stopped error) {
		t.Helper()
		if err := errors.Join(stopped, cluster.Start(t.Context(), "h2")); err != nil {
			t.Fatal(err)
		}
		cluster.AllReady(t, labtest.Patience)
	}
	start(cluster.Kill(t.Context(), "h2"))
	shows("docker restart sock-my_web-1", "^sock-my_web-1")
	prints("(?s)die sock-my_web.*start sock-my_web|start sock-my_web.*die sock-my_web", "logs", "cli")
	shows(throughTraefik, "served")

	// A new sidecar has a new socket.
	podman := "podman --url unix://" + cluster.HostDir("h2") + "/podman.sock "
	cluster.Must(t, "h2", "sh", "-c", podman+"kill $("+podman+"ps -q -f ancestor=localhost/rookery-docker-socket:1)")
	shows("docker ps", "sock-my_web-1")

	crashed := cluster.Crash(t.Context(), "h2")
	defer start(crashed)
	shows(`docker ps -f name=cli --format '{{.Label "io.rookery.peer"}}'`, `^h[13]\s*$`)
	shows(throughTraefik, "served")
}
