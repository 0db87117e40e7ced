package compose

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// walkProgram counts its runs in the writable layer and in /data, and logs both counts. So the files of a stopped
// container can be compared too. $0 is a word of the command. With $1, it exits with that code.
const walkProgram = `trap 'exit 0' TERM; trap 'exit 7' USR1; trap 'echo HUP' HUP; [ -z "$STUBBORN" ] || trap '' TERM
mkdir -p /data; echo >>/runs; echo >>/data/runs; [ -n "$1" ] || httpd -h /data
echo "$0$EDIT:$(wc -l </runs)/$(wc -l </data/runs)"; [ -z "$1" ] || exit $1
while :; do sleep 600 & wait; done`

// walkServices have their keys, and the exit code of those that end by themselves.
var walkServices = map[string]struct{ keys, exit string }{
	"db":      {keys: "restart: unless-stopped, volumes: ['data:/data']"},
	"migrate": {keys: "depends_on: [db], volumes: ['migrations:/data']", exit: "0"},
	"api": {keys: "restart: always, depends_on: {db: {condition: service_started, restart: true}, " +
		"migrate: {condition: service_completed_successfully}}"},
	"web":   {keys: "depends_on: [api], scale: 2, volumes: [/data]"},
	"fails": {keys: "restart: 'on-failure:1'", exit: "3"},
	"extra": {keys: "stop_grace_period: 1s, env_file: stubborn.env"},
}

// edits counts the steps "edit WHAT SERVICE" by their last two words.
type edits map[string]int

// has reports whether the file has a service. Each "edit services" removes it, or adds it again.
func (e edits) has(service string) bool { return e["services "+service]%2 == 0 }

func (e edits) file() string {
	file := "volumes: {data: {}, migrations: {}}\nservices:\n"
	for _, name := range slices.Sorted(maps.Keys(walkServices)) {
		if s := walkServices[name]; e.has(name) {
			file += fmt.Sprintf("  %s: {image: 'localhost/busybox:1', %s, environment: {EDIT: e%d}, command: [sh, -c, %q, c%d, %q]}\n",
				name, s.keys, e["environment "+name], strings.ReplaceAll(walkProgram, "$", "$$"), e["command "+name], s.exit)
		}
	}
	return file
}

// walkScripts are the arguments that a step's last word stands for.
var walkScripts = map[string]string{
	"WRITE": "echo >>/runs; echo >>/data/runs; wc -l </runs; exit 5",
	"FETCH": "timeout 3 wget -qO- http://db/runs | wc -l",
	"CRASH": "(sleep 0.5; kill -USR1 1) >/dev/null 2>&1 &", // later, so that it does not take the exec with it
}

// randomStep returns the arguments of a command, or an edit. Steps that start containers are the most frequent.
func randomStep(random *rand.Rand) string {
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	service := pick(slices.Sorted(maps.Keys(walkServices))...)
	server, some, replicas := pick("db", "api", "web", "extra"), pick("", service, service), pick("1", "2", "3")
	recreate := pick("", "--force-recreate", "--no-recreate")
	return strings.Join(strings.Fields(pick(
		"up -d", "up -d "+pick("", "--remove-orphans"), "up -d "+recreate+" "+some, "up -d --no-deps "+recreate+" "+service,
		"up -d --scale web="+replicas, "scale "+pick("", "--no-deps")+" web="+replicas, "create "+recreate+" "+some,
		"start "+some, "start "+some, "stop "+some, "stop -t 2 "+some, "restart "+pick("", "-t 2", "--no-deps")+" "+some,
		"kill "+some, "kill -s "+pick("HUP", "USR1", "TERM")+" "+server, "pause "+some, "unpause "+some,
		"rm -f "+pick("", "-s", "-v", "-s -v")+" "+some, "down "+pick("", "-v", "--remove-orphans", service),
		"exec -T "+server+" "+pick("WRITE", "FETCH", "CRASH"), "exec -T --index "+replicas+" web "+pick("WRITE", "CRASH"),
		"run --rm -T "+pick("", "--no-deps")+" "+server+" WRITE",
		"edit environment "+service, "edit command "+service, "edit services extra",
	)), " ")
}

// exceptions are the steps that seeded walks do not take while the containers match before. Beside them, only what
// [walkStep.dropsVolumes] names is not compared.
var exceptions = []struct{ step, before string }{
	// On purpose: any signal makes Docker unpause a container. Here a reload by a cron job leaves it paused.
	{step: `^kill -s`, before: ` paused `},
	// On purpose: Docker Compose's create tries to start a paused container, and fails. Here it starts nothing.
	{step: `^create`, before: ` paused `},
	// Both fail at the paused container. What else they have done by then depends on the order of their work.
	{step: `^(up|start|scale)`, before: ` paused `},
	// Docker Compose fails at the first container that is not paused, and leaves the others as they then are.
	{step: `^unpause`, before: `(?s) paused .* (running|exited|created) | (running|exited|created) .* paused `},
	// Inherent: a Deployment has no gaps, so rm leaves a stopped replica while another one runs.
	{step: `^rm -f( -v)?( web)?$`, before: `(?s)web-\S+ \S+ (running|paused).*web-\S+ \S+ (exited|created)`},
	{step: `^rm -f( -v)?( web)?$`, before: `(?s)web-\S+ \S+ (exited|created).*web-\S+ \S+ (running|paused)`},
	// A known difference: Docker Compose then restarts api, which depends on it with `restart: true`. Here api is recreated.
	{step: `^edit \w+ db$`},
}

// isExcepted tells whether a walk leaves out a step after those that it has taken.
func isExcepted(step string, taken []walkStep) bool {
	before := taken[len(taken)-1].after
	// Docker Compose reads dependencies from a container's labels, where --no-deps leaves none. Here they hold.
	cut := slices.ContainsFunc(taken, func(s walkStep) bool { return regexp.MustCompile(`^(up|scale) .*--no-deps`).MatchString(s.line) })
	// Docker Compose's start fails halfway at a service without a container. Here it warns, and starts the others.
	lacks := slices.ContainsFunc(slices.Collect(maps.Keys(walkServices)), func(name string) bool { return len(before.states(name)) == 0 })
	if strings.HasPrefix(step, "start") && (cut || lacks) || strings.HasPrefix(step, "restart") && cut {
		return true
	}
	for _, e := range exceptions {
		if regexp.MustCompile(e.step).MatchString(step) && regexp.MustCompile(e.before).MatchString(strings.Join(before, "\n")) {
			return true
		}
	}
	return false
}

// dropsVolumes tells whether Docker leaves web's anonymous volumes behind in a step. Here they come back, on purpose: after
// a removal without -v, and when scale recreates an edited service.
func (s walkStep) dropsVolumes(before view) bool {
	first := func(v view) string {
		if i := slices.IndexFunc(v, func(line string) bool { return strings.HasPrefix(line, "web-1 ") }); i >= 0 {
			return strings.Fields(v[i])[1]
		}
		return ""
	}
	was, is := first(before), first(s.after)
	return was != "" && was != is && (is == "" && !strings.Contains(s.line, " -v") || strings.HasPrefix(s.line, "scale"))
}

// withoutVolumes returns the view without the runs that web has counted in its anonymous volumes.
func (v view) withoutVolumes() (lines view) {
	for _, line := range v {
		if strings.HasPrefix(line, "web-") {
			line = regexp.MustCompile(`/\d+`).ReplaceAllString(line, "")
		}
		lines = append(lines, line)
	}
	return lines
}
