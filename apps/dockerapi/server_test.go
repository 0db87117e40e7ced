package dockerapi

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/gorilla/websocket"
	"github.com/moby/moby/api/types/events"
	authorizationv1 "k8s.io/api/authorization/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

const webPod = `{"items": [{
"metadata": {"name": "web-x", "namespace": "shop", "uid": "1",
  "ownerReferences": [{"kind": "DaemonSet", "name": "web", "controller": true}],
  "labels": {"compose.rookery.io/project": "shop", "compose.rookery.io/service": "web"},
  "annotations": {"tier": "front", "rookery.io/options": "hunter2"}},
"spec": {"hostname": "www", "serviceAccountName": "sa",
  "containers": [{"name": "web", "image": "docker.io/library/web:latest", "args": ["hunter2", "$(B)$$"],
  "env": [{"name": "A", "value": "hunter2"}, {"name": "B", "valueFrom": {"secretKeyRef": {"name": "env", "key": "B"}}}]}]},
"status": {"podIPs": [{"ip": "10.42.0.5"}],
  "containerStatuses": [{"name": "web", "imageID": "sha256:ab", "state": {"running": {"startedAt": "1970-01-01T00:00:05Z"}}}]}}]}`

// fakeAPI serves [webPod]. It allows what a socket may without a grant, and these resources.
type fakeAPI struct {
	allowed  []string
	recorded atomic.Int32
}

func (a *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/shop/")
	switch _, verb, _ := strings.Cut(path, "pods/web-x/"); {
	case path == "events":
		a.recorded.Add(1)
	case strings.HasSuffix(path, "accessreviews"):
		var review authorizationv1.SelfSubjectAccessReview
		json.NewDecoder(r.Body).Decode(&review)
		asked := review.Spec.ResourceAttributes
		fmt.Fprintf(w, `{"status": {"allowed": %t}}`, slices.Contains(a.allowed, cmp.Or(asked.Subresource, asked.Resource)))
		return
	case verb == "log/streams":
		w.Header().Set("Content-Type", dockerwire.Multiplexed)
		fmt.Fprint(dockerwire.Frames{To: w, Stream: dockerwire.Stderr}, "1970-01-01T00:00:01.2Z one\n")
		fmt.Fprint(dockerwire.Frames{To: w, Stream: dockerwire.Stdout}, "1970-01-01T00:00:01.7Z tw")
		fmt.Fprint(dockerwire.Frames{To: w, Stream: dockerwire.Stdout}, "o")
		return
	case verb == "stats":
		for n := 1; n <= 2; n++ {
			fmt.Fprintf(w, `{"read": "1970-01-01T00:00:0%dZ", "cpu_stats": {"cpu_usage": {"total_usage": %[1]d}}}`, n)
		}
		return
	case verb != "" && !slices.Contains(a.allowed, verb), strings.HasPrefix(path, "/api/v1/namespaces/other/"):
		w.WriteHeader(http.StatusForbidden)
	case verb == "exec":
		echo(w, r)
		return
	}
	fmt.Fprint(w, cmp.Or(map[string]string{
		"pods": webPod, "pods/web-x/start": `{"unchanged": true}`, "pods/web-x/stop": `{"order": "replaced"}`,
		"secrets/compose-labels": `{"data": {"k": "c2VjcmV0"}}`,
		"secrets/env":            `{"data": {"B": "c2VjcmV0"}}`,
	}[path], "{}"))
}

// echo is a command that copies its input, and then ends with 3. The command `cut` loses its connection instead.
func echo(w http.ResponseWriter, r *http.Request) {
	conn, err := (&websocket.Upgrader{Subprotocols: websocket.Subprotocols(r)}).Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer conn.Close()
	for r.FormValue("command") != "cut" {
		_, message, err := conn.ReadMessage()
		if err != nil || message[0] != 0 {
			conn.WriteMessage(websocket.BinaryMessage, []byte("\x03"+`{"details": {"causes": [{"reason": "ExitCode", "message": "3"}]}}`))
			return
		}
		conn.WriteMessage(websocket.BinaryMessage, append([]byte{1}, message[1:]...))
	}
}

func (a *fakeAPI) sidecar(t *testing.T) Caller {
	api := httptest.NewUnstartedServer(a)
	api.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError) // of spare connections
	api.StartTLS()
	t.Cleanup(api.Close)
	as, err := Sidecar(api.Listener.Addr().String(), fstest.MapFS{
		"ca.crt":    {Data: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})},
		"namespace": {Data: []byte("shop")}, "name": {Data: []byte("web-x")}, "uid": {}, "token": {},
	})
	if err != nil {
		t.Fatal(err)
	}
	return as
}

// ask sends "METHOD TARGET BODY", and returns the code and the body of the answer.
func ask(h http.Handler, request string) string {
	words, w := append(strings.SplitN(request, " ", 3), ""), httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(words[0], words[1], strings.NewReader(words[2])))
	return fmt.Sprint(w.Code, " ", w.Body)
}

func newEngine() *Engine { return New(slog.New(slog.DiscardHandler)) }

func TestRequests(t *testing.T) {
	var api fakeAPI
	h := newEngine().Handler(api.sidecar(t))
	for request, want := range map[string]string{
		`POST /containers/www/exec {"Cmd": ["id"]}`:              "403 .*rookery:docker-socket-exec",
		"POST /containers/www/stop":                              "403 .*rookery:docker-socket-start-stop",
		"POST /containers/www/kill":                              "403 .*no grant",
		"GET /events?since=0&until=9":                            `200 {"Type":"container","Action":"start"`,
		"GET /_ping":                                             "200 OK",
		"GET /v1.24/containers/json":                             `200 .*"/shop-web-1"`,
		`GET /containers/json?filters={"label":["tier=front"]}`:  "200 .*shop-web-1",
		`GET /containers/json?filters={"label":{"tier=x":true}}`: `200 \[\]`,
		`GET /containers/json?filters={"colour":["red"]}`:        "400 .*colour",
		"GET /containers/json?filters=[":                         "400",
		"GET /containers/shop-web-1/json":                        `200 .*"10.42.0.5"`,
		"GET /containers/www/json":                               "200 .*shop-web-1",
		"POST /containers/www/restart":                           "403 .*-n shop create rolebinding .* shop:sa`",
		"GET /containers/other/json":                             "404",
		"GET /containers/shop-web-1/logs?stdout=1&since=1.5":     "200 \x01\x00{6}\x03two$",
		"GET /containers/shop-web-1/logs?stderr=1&until=1.5":     "200 \x02\x00{6}\x04one\n$",
		"GET /containers/www/logs?stdout=1&since=-62135596800.0": "200 [^n]*tw.*o$",
		"GET /containers/www/logs?stdout=1&until=253402300799":   "200 [^n]*tw.*o$",
		"GET /containers/www/logs?stdout=1&timestamps=1":         "200 \x01\x00{6}.1970-01-01T00:00:01.700000000Z two$",
		"GET /containers/www/logs?stdout=1&since=yesterday":      "400 .*Unix time",
		"GET /containers/shop-web-1/stats?stream=0":              `200 .*"cpu_stats":{"cpu_usage":{"total_usage":2}.*"precpu_stats":{"cpu_usage":{"total_usage":1}`,
		"GET /containers/www/stats?stream=0&one-shot=1":          `200 .*"cpu_stats":{"cpu_usage":{"total_usage":1}.*"preread":"0001`,
		"GET /containers/www/stats?one-shot=1":                   "400",
		"GET /events?until=1":                                    "200 $",
		"GET /networks/bridge":                                   "200 .*shop-web-1",
		"GET /images/web/json":                                   "200 .*library/web",
		"GET /images/web/get":                                    "403",
		"POST /containers/create":                                "403 .*is refused",
		"POST /v1.44/containers/create":                          "403 .*is refused",
	} {
		got := ask(h, request)
		if !regexp.MustCompile("^"+want).MatchString(got) || strings.Contains(got, "hunter2") {
			t.Errorf("%s gives %q, want %q and no variable", request, got, want)
		}
	}
	if n := api.recorded.Load(); n != 6 {
		t.Errorf("six different refusals gave %d Events", n)
	}
}

func TestRequestsWithRights(t *testing.T) {
	h := newEngine().Handler((&fakeAPI{allowed: []string{"secrets", "start", "stop", "exec"}}).sidecar(t))
	for request, want := range map[string]string{
		"GET /containers/www/json":                                      `200 .*"Env":\["A=hunter2","B=secret"\],"Cmd":\["hunter2","secret\$"\]`,
		"GET /containers/json":                                          `200 .*"Command":"hunter2 \$\(B\)\$"`,
		"POST /containers/www/start":                                    "304",
		"POST /containers/www/stop?t=-1":                                "204",
		"POST /containers/www/stop?t=soon":                              "400 .*seconds",
		"POST /containers/www/stop?signal=INT":                          "400 .*stop_signal",
		"POST /containers/www/wait?condition=x":                         "400",
		"POST /containers/www/exec {}":                                  "400 .*No exec command",
		`POST /containers/www/exec {"Cmd": ["id"], "Privileged": true}`: "400 .*privileged",
		`POST /containers/www/exec {"Cmd": ["id"], "WorkingDir": "a"}`:  "400 .*absolute",
		"GET /containers/www/archive":                                   "400 .*path",
		"POST /commit":                                                  "400 .*name a container",
		"POST /commit?container=www":                                    "403 .*no grant",
		"GET /exec/1/json":                                              "404",
	} {
		if got := ask(h, request); !regexp.MustCompile("^" + want).MatchString(got) {
			t.Errorf("%s gives %q, want %q", request, got, want)
		}
	}
}

func TestExec(t *testing.T) {
	engine, as := newEngine(), (&fakeAPI{allowed: []string{"exec"}}).sidecar(t)
	h := engine.Handler(as)
	socket := httptest.NewServer(h)
	defer socket.Close()
	for command, want := range map[string][2]string{
		"cat": {"\x01\x00{6}\x03a\x00\n$", "3"}, "cut": {"\x02.*exec failed", "125"},
	} {
		created := ask(h, `POST /containers/www/exec {"AttachStdin": true, "AttachStdout": true, "AttachStderr": true, "Cmd": ["`+command+`"]}`)
		path := "/exec/" + regexp.MustCompile(`[0-9a-f]{64}`).FindString(created)
		conn, err := net.Dial("tcp", socket.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "POST %s/start HTTP/1.1\r\nHost: x\r\nUpgrade: tcp\r\nContent-Length: 2\r\n\r\n{}a\x00\n", path)
		conn.(*net.TCPConn).CloseWrite()
		if got, err := io.ReadAll(conn); !regexp.MustCompile("(?s)^HTTP/1.1 101 .*\r\n\r\n" + want[0]).Match(got) {
			t.Errorf("%s gives %q (%v)", command, got, err)
		}
		if got := ask(h, "GET "+path+"/json"); !strings.Contains(got, `"Running":false,"ExitCode":`+want[1]) {
			t.Errorf("%s ends as %s, want the code %s", command, got, want[1])
		}
		other := as
		other.Name = "other"
		if again, foreign := ask(h, "POST "+path+"/start"), ask(engine.Handler(other), "GET "+path+"/json"); again[:3] != "409" || foreign[:3] != "404" {
			t.Errorf("a second start gives %s, and another caller gets %s", again, foreign)
		}
	}
}

func TestChanges(t *testing.T) {
	// A state is STATUS,RUN,HEALTH, and may end with the verb of an order.
	viewOf := func(state string) *view {
		if state == "" {
			return &view{}
		}
		c, parts := newInstance(container.Of(&v1.Pod{}, ""), nil, nil), strings.Split(state, ",")
		c.State, c.Status.ContainerID, c.Health = parts[0], parts[1], parts[2]
		if c.State == "killed" {
			c.State, c.Status.State.Terminated = "exited", &v1.ContainerStateTerminated{Reason: "OOMKilled", FinishedAt: metav1.Now()}
		}
		for _, verb := range parts[3:] {
			c.Pod.Annotations = map[string]string{podoptions.OrderPrefix: podoptions.Order{ID: verb, Verb: podoptions.Verb(verb)}.String()}
		}
		return &view{all: []*instance{c}}
	}
	for _, row := range [][3]string{
		{"", "running,1,starting", "[create start]"},
		{"running,1,starting", "running,1,healthy", "[health_status: healthy]"},
		{"running,1,healthy", "running,1,healthy", "[]"},
		{"running,1,", "running,2,", "[die start]"},
		{"created,,", "exited,1,", "[start die]"},
		{"running,1,", "paused,1,", "[pause]"},
		{"paused,1,", "running,1,", "[unpause]"},
		{"running,1,", "exited,1,,stop", "[die stop]"},
		{"exited,1,,stop", "exited,1,,stop", "[]"},
		{"running,1,", "running,2,,restart", "[die start restart]"},
		{"running,1,", "removing,1,", "[die]"},
		{"running,1,", "killed,1,", "[oom die]"},
		{"running,1,", "", "[die destroy]"},
	} {
		var got []events.Action
		for _, e := range changes(viewOf(row[0]), viewOf(row[1]), nil) {
			got = append(got, e.Action)
		}
		if fmt.Sprint(got) != row[2] {
			t.Errorf("%q gives %v", row, got)
		}
	}
}

// viewOf returns the view of objects, which are given as JSON by their list in [objects].
func viewOf(t *testing.T, items map[string]string) *view {
	t.Helper()
	var o objects
	lists := map[string]any{"pods": &o.pods, "deployments": &o.deployments, "sets": &o.sets, "claims": &o.claims, "services": &o.services}
	for name, text := range items {
		if err := json.Unmarshal([]byte(`{"items": [`+text+`]}`), lists[name]); err != nil {
			t.Fatal(name, err)
		}
	}
	v := &view{}
	o.addTo(v, slog.Default())
	v.complete()
	return v
}

func TestAGuestIsOnTheNetworksOfItsOwner(t *testing.T) {
	all := viewOf(t, map[string]string{"pods": `
		{"metadata": {"name": "app", "annotations": {"rookery.io/options": "{\"networkOf\": {\"is\": \"vpn\"}}"}},
			"spec": {"containers": [{"name": "app"}]}, "status": {"containerStatuses": [{"name": "app", "state": {"running": {}}}]}},
		{"metadata": {"name": "vpn", "labels": {"is": "vpn", "network.rookery.io/proxy": "true"}}, "spec": {"containers": [{"name": "vpn"}]}}`,
	}).all
	if app := all[0]; !app.isOn("proxy") || app.networkMode != "container:"+all[1].ID {
		t.Errorf("%s is on %v, with the mode %s", app.Name, app.networks(), app.networkMode)
	}
}

// Without its ReplicaSet the ID of a replica is not known. A client would see it destroyed when its pod comes.
func TestAReplicaWithoutAPodIsShownOnceItHasItsID(t *testing.T) {
	const deployment = `{"metadata": {"uid": "d", "namespace": "shop"}, "spec": {"replicas": 2, "template": %s}}`
	const template = `{"spec": {"containers": [{"name": "app"}]}}`
	items := map[string]string{"deployments": fmt.Sprintf(deployment, template)}
	if all := viewOf(t, items).all; len(all) != 0 {
		t.Errorf("there are %d containers", len(all))
	}
	items["sets"] = `{"metadata": {"uid": "set", "namespace": "shop", "ownerReferences": [{"uid": "d", "controller": true}]},
		"spec": {"template": ` + template + `}}`
	if all := viewOf(t, items).all; len(all) != 2 || all[1].ID != replica.ID("shop", "set", 2, "app") {
		t.Errorf("there are %d containers, or they have other IDs", len(all))
	}
}

func TestSecretLabelsAreRevealedToWhoMayReadThem(t *testing.T) {
	reference := compose.LabelReference("k", "1")
	for namespace, want := range map[string]string{"shop": "secret", "other": reference} {
		c := newInstance(container.Of(&v1.Pod{Namespace: namespace}, ""), nil, nil)
		c.labels["key"] = reference
		if err := new(fakeAPI).sidecar(t).revealLabels(t.Context(), []*instance{c}); err != nil || c.labels["key"] != want {
			t.Errorf("in %s the label is %q: %v", namespace, c.labels["key"], err)
		}
	}
}
