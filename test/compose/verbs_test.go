package compose

import (
	"strings"
	"testing"
)

// What needs real containers: logs, streams and exit codes. apps/compose/deploy tests the rest without a lab.
func TestVerbs(t *testing.T) {
	t.Parallel()
	p := newProject(t, "verbs", map[string]string{"note.txt": "copied", "compose.yaml": `
services:
  app:
    image: localhost/busybox:1
    command: sh -c 'trap "echo reloaded" HUP; trap "echo bye; exit 0" TERM; echo ready; while :; do sleep 1 & wait; done'
  check:
    image: localhost/busybox:1
    profiles: [check]
    command: sh -c 'echo checked; exit 7'
    depends_on: [app]
  dev:
    build: {dockerfile_inline: "FROM localhost/busybox:1\nENV ROOKERY_UNSET=image"}
    profiles: [dev]
    command: sleep 1000
    environment: [ROOKERY_UNSET]
    develop: {watch: [{action: sync, path: src, target: /app, initial_sync: true}]}
`})
	// shell runs a script in which $c is the command.
	shell := func(script string) string {
		t.Helper()
		out, err := cluster.Run(t.Context(), p.host, "env", "-C", p.dir, "c=rookery compose", "sh", "-c", script)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	contains(t, p.must("up", "-d"), "Container verbs-app-1 Started")
	contains(t, p.must("ps", "--format", "json"), `"Name":"verbs-app-1"`, `"State":"running"`)
	contains(t, shell(`echo in | $c exec -e A=b -w /bin app sh -c 'cat; echo $A $PWD; exit 5'; echo code $?`), "in\nb /bin\ncode 5")
	contains(t, shell(`$c cp note.txt app:/tmp && $c cp app:/tmp/note.txt back.txt && cat back.txt`), "copied")
	contains(t, shell(`mkdir d && cd d && echo x >a && ln a b && ln -s a c && chmod 751 a && touch -d @1000 a && cd .. &&
		$c cp d app:/tmp && $c cp app:/tmp/d back && stat -c '%h %s %a %Y' back/b && readlink back/c`), "2 2 751 1000\na")

	out := shell(`echo in | $c run --rm --no-deps check sh -c 'cat; echo noise >&2; exit 3' 2>/dev/null; echo code $?`)
	if strings.TrimSpace(out) != "in\ncode 3" {
		t.Errorf("run has printed %q", out)
	}
	contains(t, p.must("top"), "SERVICE", "PPID", "app", "echo ready")
	contains(t, p.must("stats", "--no-stream"), "MEM USAGE / LIMIT", "verbs-app-1")
	contains(t, p.must("events", "--json", "--since", "1h", "--until", "0s", "app"), `"action":"start"`, `"service":"app"`)
	contains(t, shell(`$c export -o all.tar app && tar tf all.tar | grep -E '^(proc/|tmp/note|etc/hosts)' | xargs echo has`),
		"has proc/ tmp/note.txt\n")
	contains(t, p.must("commit", "-m", "why", "-c", "ENV A=b", "app", "verbs:committed"), "Committed")
	p.refused([]string{"events", "nothing"}, "no such service: nothing")
	p.must("kill", "-s", "HUP", "app")
	contains(t, p.must("logs", "app"), "app-1  | ready")
	contains(t, shell(`$c up --exit-code-from check --attach-dependencies check; echo code $?`),
		"| checked", "check-1 exited with code 7", "Aborting", "verbs-check-1 Stopped", "code 7")
	contains(t, p.must("-p", "verbs", "ps", "-a"), "Exited")

	p.write("src/old", "")
	contains(t, shell(`$c watch --quiet dev >watch.log 2>&1 & w=$!
		await() { until "$@"; do kill -0 $w && sleep 0.2 || { cat watch.log; exit 1; }; done; }
		await grep -q 'Watch enabled' watch.log
		$c exec dev mv /app/old /app/first && $c exec dev touch /app/old && mv src/old src/new
		await $c exec dev test -e /app/new
		kill $w; wait $w; echo code $?
		$c exec dev sh -c 'echo /app/* /.dockeren? ${ROOKERY_UNSET-unset}'`), "code 0\n/app/first /app/new /.dockerenv unset")
	contains(t, p.must("-p", "verbs", "down", "-t", "0", "--rmi", "all"),
		"Image localhost/verbs-dev:latest Removed", "the image localhost/busybox:1 stays")
	t.Run("edits in the console", editsInTheConsole)
	t.Run("replicas", replicasOfAService)
}

// A hook runs once and before all replicas, and each keeps its anonymous volume over an update.
func replicasOfAService(t *testing.T) {
	const file = `
volumes: {shared: }
services:
  hooked:
    image: localhost/busybox:1
    scale: 2
    init: true
    volumes: ["shared:/shared"]
    pre_start: [{command: sh -c 'sleep 1; echo hook >>/shared/log'}]
    command: sh -c 'echo run >>/shared/log; exec sleep 1000'
  own:
    image: localhost/busybox:1
    scale: 2
    volumes: [/data]
    command: sh -c 'trap "sleep 1; echo end >>/data/log; exit" TERM; echo EDIT >>/data/log; sleep 1000 & wait'
`
	p := newProject(t, "replicas", map[string]string{"compose.yaml": file})
	p.must("up", "-d")
	p.must("exec", "--index", "2", "own", "sh", "-c", "echo second >>/data/log")
	p.write("compose.yaml", strings.Replace(file, "EDIT", "new", 1))
	p.must("up", "-d", "--wait", "--scale", "hooked=3")
	contains(t, p.must("exec", "--index", "1", "own", "cat", "/data/log"), "EDIT\nend\nnew")
	contains(t, p.must("exec", "--index", "2", "own", "cat", "/data/log"), "EDIT\nsecond\nend\nnew")
	contains(t, p.sh("hooked", "echo log: $(cat /shared/log)"), "log: hook run run run")
	p.must("stop", "hooked")
	p.must("up", "-d", "--wait", "--scale", "hooked=3")
	contains(t, p.sh("hooked", "echo log: $(cat /shared/log)"), "log: hook run run run hook run run run")
}
