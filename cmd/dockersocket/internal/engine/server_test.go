package engine

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	v1 "k8s.io/api/core/v1"
)

const webPod = `{"items": [{
"metadata": {"name": "web-x", "namespace": "shop", "uid": "1",
  "ownerReferences": [{"kind": "DaemonSet", "name": "web", "controller": true}],
  "labels": {"compose.rookery.io/project": "shop", "compose.rookery.io/service": "web"},
  "annotations": {"tier": "front", "rookery.io/options": "hunter2"}},
"spec": {"hostname": "www", "serviceAccountName": "sa",
  "containers": [{"name": "web", "image": "docker.io/library/web:latest", "args": ["hunter2"],
  "env": [{"name": "A", "value": "hunter2"}]}]},
"status": {"podIPs": [{"ip": "10.42.0.5"}], "containerStatuses": [{"name": "web", "state": {"running": {}}}]}}]}`

func TestRequests(t *testing.T) {
	var recorded atomic.Int32
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/shop/")
		if path == "events" {
			recorded.Add(1)
		} else if r.Method == http.MethodPatch {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, cmp.Or(map[string]string{
			"pods": webPod, "pods/web-x/log": "1970-01-01T00:00:01.2Z one\n1970-01-01T00:00:01.7Z two",
		}[path], "{}"))
	}))
	defer api.Close()
	h, err := New(api.URL, fstest.MapFS{
		"ca.crt":    {Data: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})},
		"namespace": {Data: []byte("shop")}, "name": {Data: []byte("web-x")}, "uid": {}, "token": {},
	}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for request, want := range map[string]string{
		"GET /_ping":                 "200 OK",
		"GET /v1.24/containers/json": `200 .*"/shop-web-1"`,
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
		"GET /containers/www/logs?stdout=1&since=-62135596800.0": "200 (?s).*one.*two$",
		"GET /containers/www/logs?stdout=1&until=253402300799":   "200 (?s).*one.*two$",
		"GET /containers/www/logs?stdout=1&since=yesterday":      "400 .*Unix time",
		"GET /containers/shop-web-1/stats?stream=0":              "200 .*system_cpu_usage",
		"GET /events?until=1":                                    "200 $",
		"GET /networks/bridge":                                   "200 .*shop-web-1",
		"GET /images/web/json":                                   "200 .*library/web",
		"GET /images/web/get":                                    "403",
		"POST /containers/create":                                "403 .*is refused",
		"POST /v1.44/containers/create":                          "403 .*is refused",
	} {
		method, target, _ := strings.Cut(request, " ")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(method, target, nil))
		got := fmt.Sprint(w.Code, " ", w.Body)
		if !regexp.MustCompile("^"+want).MatchString(got) || strings.Contains(got, "hunter2") {
			t.Errorf("%s gives %q, want %q and no variable", request, got, want)
		}
	}
	if n := recorded.Load(); n != 3 {
		t.Errorf("three different refusals gave %d Events", n)
	}
}

func TestChanges(t *testing.T) {
	// A state is STATUS,RUN,HEALTH.
	viewOf := func(state string) *view {
		if state == "" {
			return &view{}
		}
		c, parts := newInstance(&v1.Pod{}, v1.Container{}), strings.Split(state, ",")
		c.State, c.status.ContainerID, c.state.Health = container.ContainerState(parts[0]), parts[1], parts[2]
		return &view{all: []*instance{c}}
	}
	for _, row := range [][3]string{
		{"", "running,1,starting", "[create start]"},
		{"running,1,starting", "running,1,healthy", "[health_status: healthy]"},
		{"running,1,healthy", "running,1,healthy", "[]"},
		{"running,1,", "running,2,", "[die start]"},
		{"created,,", "exited,1,", "[start die]"},
		{"running,1,", "dead,1,", "[die]"},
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
