package compose

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// inspectedProject has no limits of memory and CPU, since the lab's Docker lacks their control groups and drops them.
const inspectedProject = `
x-service: &service
  image: localhost/busybox:1
  entrypoint: [sh, -c]
  command: [exec sleep 1d]
  stop_grace_period: 1s
  hostname: box
  networks: [default]
services:
  plain: *service
  confined:
    <<: *service
    user: "1000:2000"
    group_add: ["44"]
    working_dir: /bin
    domainname: example.test
    environment: {A: b}
    labels: {tier: back}
    read_only: true
    init: true
    tty: true
    stdin_open: true
    cap_add: [NET_ADMIN]
    cap_drop: [ALL]
    security_opt: [no-new-privileges=true, seccomp=unconfined]
    ulimits: {nofile: {soft: 100, hard: 200}}
    shm_size: 8m
    tmpfs: ["/scratch:size=1m"]
    devices: [/dev/null:/dev/nothing:r]
    extra_hosts: ["nas:10.0.0.9"]
    dns: [10.0.0.53]
    stop_signal: SIGINT
    restart: on-failure:3
    healthcheck: {test: [CMD, "true"], interval: 1s, retries: 2}
    ports: ["127.0.0.1:18080:80", "127.0.0.1:18081-18082:18081-18082/udp"]
    expose: [81]
    volumes: ["data:/data", "./files:/files", "/etc/os-release:/os:ro"]
  privileged:
    <<: *service
    privileged: true
    pid: host
    ipc: host
    security_opt: [label=disable]
    restart: always
  ended:
    <<: *service
    command: [exit 3]
volumes:
  data: {labels: {backup: daily}}
`

// inspectDifferences match the fields that may differ from Docker's. docs/reference/compose-socket.md lists those that are
// not an identity or a time.
var inspectDifferences = regexp.MustCompile(`^(` + strings.Join([]string{
	`Id`, `Image`, `Created(At)?`, `State\.(Started|Finished)At`, `NetworkSettings\.Networks\..*`,
	`Config\.Labels\.(io\.(kubernetes|rookery)\..*|com\.docker\.compose\.(version|config-hash))`,
	`Config\.Env`,                  // it lacks the image's
	`HostConfig\.Sysctls\.net\..*`, // Docker sets the same two, and does not show them
}, "|") + `)$`)

// TestInspectAgreesWithDocker compares each field that Rookery sends with what real Docker says of the same project.
func TestInspectAgreesWithDocker(t *testing.T) {
	labtest.Soak(t)
	p := newProject(t, "inspected", map[string]string{"compose.yaml": inspectedProject, "files/a": "a"})
	const inspect = `docker wait inspected-ended-1 >&2
until [ "$(docker inspect -f '{{.State.Health.Status}}' inspected-confined-1)" = healthy ]; do sleep 0.2; done
docker inspect inspected-plain-1 inspected-confined-1 inspected-privileged-1 inspected-ended-1 inspected_data >"$out"`

	l := labtest.Start(t, "docker", lab.Options{Peers: 1, Blank: true, System: "docker"})
	ofDocker, ofRookery := filepath.Join(t.TempDir(), "docker.json"), filepath.Join(t.TempDir(), "rookery.json")
	if out, err := l.Run(t.Context(), "h1", "env", "-C", p.dir, "out="+ofDocker, "sh", "-ec",
		startDocker+`; docker load -i "$1/busybox.tar"; "$1/docker-compose" up -d; `+inspect, l.HostDir("h1"), l.Bin); err != nil {
		t.Fatal(err, out)
	}
	p.must("up", "-d")
	cluster.Must(t, "h1", "env", "out="+ofRookery, "sh", "-ec",
		`PATH=$0/docker-clients/bin:$PATH; eval "$(rookery docker-env --shell sh)"; `+inspect, l.Bin)

	want, got := readDocuments(t, ofDocker), readDocuments(t, ofRookery)
	for i, document := range got {
		compared := compareFields(t, document["Name"], "", document, want[i])
		t.Logf("%s: %d fields were compared", document["Name"], compared)
	}
}

func readDocuments(t *testing.T, file string) (all []map[string]any) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil || len(all) != 5 {
		t.Fatalf("%s has %d documents: %v", file, len(all), err)
	}
	return all
}

// compareFields reports each field of got that differs from Docker's, and returns how many it has compared. Lists have no order,
// and an empty value equals none.
func compareFields(t *testing.T, name any, path string, got, want any) (compared int) {
	if inspectDifferences.MatchString(path) {
		return 0
	}
	switch got := got.(type) {
	case map[string]any:
		theirs, _ := want.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(got)) {
			compared += compareFields(t, name, strings.TrimPrefix(path+"."+key, "."), got[key], theirs[key])
		}
		if len(got) > 0 {
			return compared
		}
	case []any:
		if theirs, _ := want.([]any); len(theirs) == len(got) {
			theirs = sortedItems(theirs)
			for i, item := range sortedItems(got) {
				compared += compareFields(t, name, path, item, theirs[i])
			}
			return compared
		}
	}
	if !reflect.DeepEqual(got, want) && !(isEmpty(got) && isEmpty(want)) {
		t.Errorf("%s of %s is %v, and in Docker %v", path, name, got, want)
	}
	return 1
}

// sortedItems sorts a list by its items' text, and mounts by their destination.
func sortedItems(list []any) []any {
	key := func(item any) string {
		if fields, is := item.(map[string]any); is && fields["Destination"] != nil {
			item = fields["Destination"]
		}
		return fmt.Sprint(item)
	}
	return slices.SortedFunc(slices.Values(list), func(a, b any) int { return strings.Compare(key(a), key(b)) })
}

func isEmpty(value any) bool {
	v := reflect.ValueOf(value)
	return value == nil || v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
}
