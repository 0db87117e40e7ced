package compose

import (
	"path/filepath"
	"strings"
	"testing"
)

// tryDockerOnAPeer has Docker's command line act on the service my_web of [socketProject], from another peer than its own.
func tryDockerOnAPeer(t *testing.T) {
	bin, err := filepath.Abs("../../bin/docker-clients/bin")
	if err != nil {
		t.Fatal(err)
	}
	const start = `PATH=$0:$PATH c=sock-my_web-1; vars=$(rookery docker-env --shell sh) && eval "$vars" || exit; exec 2>&1; `
	const asViewer = `rookery kubeconfig --user viewer >viewer 2>/dev/null &&
		rookery -n sock create rolebinding viewer --clusterrole view --user viewer >/dev/null && sleep 1 &&
		vars=$(XDG_CONFIG_HOME=$PWD rookery docker-env --shell sh --kubeconfig viewer) && eval "$vars" || exit; `
	dir := t.TempDir()
	for _, step := range [][2]string{
		{`head -c 3000000 /dev/urandom >in; docker exec -i $c cat <in >out; cmp in out && echo same`, "same"},
		{`docker exec -e A=b -w /bin -u 7 $c sh -c 'echo $A $PWD $(id -u); echo e >&2; exit 5' 2>/dev/null; echo $?`, "b /bin 7\n5"},
		{`docker exec $c nothing 2>/dev/null; echo $?`, "127"},
		{`seq 1000000 | docker exec -i $c sh -c 'exit 3'; echo $?`, "3"},
		{`docker exec -d $c sh -c 'sleep 1; exec sleep 77'; sleep 2; docker top $c | grep -c 'sleep 77$'`, "1"},
		{`mkdir d; echo x >d/a; docker cp d $c:/copy && docker cp $c:/copy/. back && cat back/a`, "x"},
		{`docker logs $c 2>/dev/null`, "out"},
		{`docker inspect -f '{{.Config.Env}}' $c`, "[PASSWORD=hunter2]"},
		{`docker pause $c >/dev/null; docker inspect -f '{{.State.Status}}' $c; docker unpause $c`, "paused\nsock-my_web-1"},
		{`id=$(docker ps -qf name=$c); docker stop -t 0 $c >/dev/null; docker wait $c; docker start $id >/dev/null;
			docker exec $c cat /copy/a`, "137\nx"},
		{`docker stop -t 0 $c >/dev/null; docker start -a $c >got 2>/dev/null & timeout 60 sh -c 'until [ -s got ]; do sleep .1; done'
			docker stop -t 0 $c >/dev/null; wait $!; echo $? $(cat got); docker start $c >/dev/null`, "137 out"},
		{`docker attach $c >got & timeout 60 sh -c "until [ -s got ]; do docker exec $c sh -c 'echo later >/proc/1/fd/1'; done"
			docker restart -t 0 $c >/dev/null; wait; sort -u got`, "later"},
		{`docker exec $c sh -c 'timeout 20 yes >/dev/null 2>&1 &'; docker stats --no-stream --format '{{.CPUPerc}} {{.NetIO}} {{.PIDs}}' $c |
			grep -cE '^[1-9][0-9.]*% [0-9.]+k?B / [1-9][0-9.]*k?B [2-9]$'; docker exec $c killall yes`, "1"},
		{asViewer + `docker ps --format '{{.Names}}' | grep -c neighbour; docker inspect -f '{{.Config.Env}}' $c;
			docker exec $c true 2>&1 | grep -o pods/exec; docker stats --no-stream $c | grep -c 'iB / [1-9]'`, "0\n[]\npods/exec\n1"},
	} {
		out, err := cluster.Run(t.Context(), "h3", "env", "-C", dir, "sh", "-c", start+step[0], bin)
		if strings.TrimSpace(out) != step[1] {
			t.Errorf("%s prints %q (%v), want %q", step[0], out, err, step[1])
		}
	}
}
