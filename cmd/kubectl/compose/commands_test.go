package compose

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/outdated"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
)

const file = `
name: shop
services:
  db:
    image: db:${TAG:-1}
    environment: {PASSWORD: "a$$b"}
    volumes: ["data:/data"]
  web:
    image: web
    command: serve
    depends_on: [db]
    ports: ["80:80"]
    cap_drop: [NET_ADMIN]
    env_file: web.env
    volumes: ["./site.conf:/site.conf:ro"]
  debug: {image: d, profiles: [debug]}
volumes: {data: }
`

// inProject moves into a project's directory on a machine that knows no cluster.
func inProject(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(handover.NoCluster, "no cluster is known here")
	t.Setenv(handover.Version, "1.2.3")
	for name, text := range map[string]string{
		"compose.yaml": file, "web.env": "A=1\n", "site.conf": "x", "other.yaml": "services: {db: {image: other}}",
		"socket.yaml": `services: {web: {volumes: [{type: npipe, source: engine, target: /engine}]}}`,
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func typed(line, stdin string) (string, int) {
	var out strings.Builder
	code := Main(strings.Fields(line), genericiooptions.IOStreams{In: strings.NewReader(stdin), Out: &out, ErrOut: &out})
	return out.String(), code
}

func TestCommandLines(t *testing.T) {
	inProject(t)
	for _, tt := range []struct {
		line string
		code int
		want string
	}{
		{"compose", 0, "rookery compose VERB"},
		{"compose up --help", 0, "--remove-orphans"},
		{"compose version --short", 0, "1.2.3\n"},
		{"compose --version", 0, "version 1.2.3"},
		{"compose config --services", 0, "db\nweb\n"},
		{"compose --profile debug config --services", 0, "db\ndebug\nweb\n"},
		{"compose config --profiles", 0, "debug\n"},
		{"compose -f compose.yaml -fother.yaml config --images", 0, "other\nweb\n"},
		{"compose -p other --dry-run config db", 0, "name: other_data"},
		{"compose config", 0, "PASSWORD: a$$b"},
		{"compose config --no-interpolate", 0, "db:${TAG:-1}"},
		{"compose config --format json", 0, `"image": "db:1"`},
		{"compose config nothing", 1, "no such service"},
		{"compose convert", 0, "kind: Deployment"},
		{"compose -f compose.yaml -f socket.yaml convert", 1, "nothing was changed:\n  services.web.volumes"},
		{"compose up -d", 1, "rookery: no cluster is known here\n"},
		{"compose -p Shop ps", 1, "invalid project name"},
		{"compose logs -f -n 5 web", 1, "no cluster"}, // -f is not the file here
		{"compose run -p 80:80 web ls -f --any", 1, "no cluster"},
		{"compose exec -it -u root web sh", 1, "no cluster"},
		{"compose exec web", 1, "usage: rookery compose exec SERVICE COMMAND"},
		{"compose pu", 1, `did you mean "up"?`},
		{"compose up -f other.yaml", 1, "-f goes before the verb"},
		{"compose ps --profile debug", 1, "--profile goes before the verb"},
		{"compose up --detahc", 1, "did you mean --detach?"},
		{"compose up -d --exit-code-from web", 1, "--detach and --exit-code-from are incompatible"},
		{"compose up --pull sometimes", 1, "choose from policy, always"},
		{"compose up --menu", 1, "rookery: --menu is a flag of Docker Compose that Rookery lacks"},
		{"compose up -d --watch", 1, "--watch and --detach are incompatible"},
		{"compose bridge web", 1, "`bridge` is a verb of Docker Compose that Rookery lacks"},
		{"compose down -t soon", 1, "whole number of seconds"},
		{"compose logs --since yesterday", 1, "--since"},
		{"compose cp a b", 1, "SERVICE:PATH"},
		{"__complete compose res", 0, "restart\t"},
		{"__complete compose logs w", 0, "web\n"},
	} {
		if got, code := typed(tt.line, ""); code != tt.code || !strings.Contains(got, tt.want) {
			t.Errorf("rookery %s: exit code %d, want %d and %q in\n%s", tt.line, code, tt.code, tt.want, got)
		}
	}
}

func TestConfigCanBeReadAgain(t *testing.T) {
	inProject(t)
	first, _ := typed("compose config", "")
	if second, code := typed("compose -f - config", first); code != 0 || second != first || strings.Contains(first, "x-rookery") {
		t.Errorf("first:\n%s\nthen, with exit code %d:\n%s", first, code, second)
	}
}

func TestOverrides(t *testing.T) {
	inProject(t)
	model, _, err := load.Project(t.Context(), load.Options{Environment: []string{"HERE=yes"}})
	if err != nil {
		t.Fatal(err)
	}
	o := overrides{
		entrypoint: new("sh -c 'a b'"), env: []string{"A=2", "HERE", "UNSET"}, add: []string{"NET_ADMIN"},
		volumes: []string{"./x:/site.conf", "new:/new"}, publish: []string{"81:80"},
	}
	s, err := o.apply(model, "web", nil)
	if err != nil {
		t.Fatal(err)
	}
	got, _ := toJSON([]any{s.Entrypoint, len(s.Command), s.Environment, s.CapAdd, s.CapDrop,
		len(s.Ports), s.Ports[0].Published, len(s.Volumes)})
	if want := `[["sh","-c","a b"],0,{"A":"2","HERE":"yes"},["NET_ADMIN"],[],1,"81",2]`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if s.Volumes[0].Source != filepath.Join(model.WorkingDir, "x") || model.Volumes["new"].Name != "new" {
		t.Errorf("the mounts are %v, and the volumes %v", s.Volumes, model.Volumes)
	}
	if web := model.Services["web"]; *web.Environment["A"] != "1" || len(web.Volumes) != 1 || len(web.CapDrop) != 1 {
		t.Errorf("the service itself has changed: %+v", web)
	}
}

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 3, 4, 12, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"42m": "2026-03-04T10:18:00Z", "2d": "2026-03-02T11:00:00Z", "1700000000.5": "2023-11-14T22:13:20.5Z",
		"2026-01-02T13:23:37.25Z": "2026-01-02T13:23:37.25Z", "2026-01-02T13:23": "2026-01-02T12:23:00Z",
		"2026-01-02": "2026-01-01T23:00:00Z",
	} {
		if got, err := parseTime(text, now); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("%s is %v, want %s: %v", text, got.UTC(), want, err)
		}
	}
}

func TestRows(t *testing.T) {
	now := time.Now()
	ports := published.One("UDP", 5000)
	ports.Last = 5001
	rows := []row{
		newRow("p", container.Container{Name: "p-a-1", Pod: &v1.Pod{}, State: container.Running, Health: "starting",
			Since: now.Add(-time.Hour),
			Ports: []container.Port{{Port: published.One("TCP", 8080), Target: 80}, {Port: ports, Target: 5000}}}, now, false),
		newRow("p", container.Container{Name: "p-b-1", Pod: &v1.Pod{}, State: container.Exited, ExitCode: 3,
			Since: now.Add(-5 * time.Second)}, now, false),
		newRow("p", container.Container{Name: "p-c-1", State: container.Created, Reason: "no\n\x1b[2Jimage"}, now, false),
	}
	for format, want := range map[string]string{
		"table": "NAME      STATUS\np-a-1     Up About an hour (health: starting)\np-b-1     Exited (3) 5 seconds ago\n" +
			"p-c-1     Created (no \\x1b[2Jimage)\n",
		"{{.Ports}}":                  "0.0.0.0:8080->80/tcp, 0.0.0.0:5000-5001->5000-5001/udp\n\n\n",
		`table {{.Name}}\t{{.State}}`: "NAME      STATE\np-a-1     running\np-b-1     exited\np-c-1     created\n",
		"{{len .Publishers}}":         "3\n0\n0\n",
	} {
		var out strings.Builder
		if err := printRows(&out, format, rows, "{{.Name}}\t{{.Status}}"); err != nil || out.String() != want {
			t.Errorf("--format %s: %v\n%s\nwant\n%s", format, err, &out, want)
		}
	}
}

func TestWithoutADaemon(t *testing.T) {
	inProject(t)
	t.Setenv("KUBECONFIG", os.DevNull)
	const server = "http://127.0.0.1:0" // nothing can listen there
	for _, verb := range []string{"ls", "ps", "up -d", "down"} {
		out, code := typed("compose --server "+server+" "+verb, "")
		if code != 1 || !strings.Contains(out, "is rookery running there?") || strings.Contains(out, "/api/") {
			t.Errorf("%s: exit code %d: %s", verb, code, out)
		}
	}
}

func TestAnOutdatedListFails(t *testing.T) {
	inProject(t)
	t.Setenv("KUBECONFIG", os.DevNull)
	for quorum, want := range map[bool]int{true: 0, false: 3} {
		peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if w.Header().Set("Content-Type", "application/json"); !quorum {
				outdated.Mark(w.Header(), errors.New("no quorum"))
			}
			fmt.Fprint(w, `{"kind": "ConfigMapList", "apiVersion": "v1"}`)
		}))
		defer peer.Close()
		if out, code := typed("compose --server "+peer.URL+" ls", ""); code != want || !strings.Contains(out, "NAME") {
			t.Errorf("with a quorum %t: exit code %d: %s", quorum, code, out)
		}
	}
}
