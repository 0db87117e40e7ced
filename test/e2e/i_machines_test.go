package e2e

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// sshd starts Debian's SSH server in a host, whose /usr/local/bin is empty. It greets as a talkative .bashrc does.
// $1 is where it keeps its files, $2 the package.
const sshd = `set -e
mount -t tmpfs tmpfs /usr/local/bin
mkdir -m 700 $1
cp /etc/passwd $1/passwd
grep -q ^sshd: $1/passwd || echo 'sshd:x:105:65534::/run/sshd:/usr/sbin/nologin' >>$1/passwd
mount --bind $1/passwd /etc/passwd
mkdir -p /run/sshd
ssh-keygen -q -t ed25519 -N '' -f $1/host
ssh-keygen -q -t ed25519 -N '' -f $1/user
cat >$1/config <<END
HostKey $1/host
AuthorizedKeysFile $1/user.pub
PermitRootLogin yes
StrictModes no
Port 2222
ForceCommand printf Welcome; eval "\$SSH_ORIGINAL_COMMAND"
PidFile $1/pid
SetEnv $(env | grep -E '^(ROOKERY|CONTAINERS|XDG|KUBECONFIG)' | tr '\n' ' ')
END
[ -z "$LAB_SYSTEM" ] || exec /usr/sbin/sshd -f $1/config -E $1/log # a newer system has its own
LD_LIBRARY_PATH=$(dirname $2/usr/lib/*/libwrap.so.0) $2/usr/sbin/sshd -f $1/config -E $1/log`

// older makes the host's program an earlier version, and runs that. $1 is the version that it has.
const older = `set -e
cd /usr/local/bin
earlier=$(echo "$1" | sed 's/^0[.]./0.0/')
sed -i "s/$1/$earlier/g" rookery
./rookery version | grep -F "$earlier"
./rookery down
./rookery up --detach`

// interrupted runs `rookery upgrade` over a slow line, and interrupts it as a terminal does.
const interrupted = `set -m; tc qdisc add dev eth0 root tbf rate 20mbit burst 64kb latency 1s || exit
rookery upgrade >$HOME/said 2>&1 &
while kill -0 $! && ! grep -q copying $HOME/said; do sleep 0.1; done
sleep 1; kill -INT -- -$!; wait; tc qdisc del dev eth0 root; cat $HOME/said`

// A machine that has Podman, and can be reached by SSH, becomes a peer by one command, and gets newer versions by another.
func TestPeersAdd(t *testing.T) {
	t.Parallel()
	l := labtest.Start(t, "peersadd", lab.Options{Peers: 2, Blank: true, System: shared.System})
	run := func(host string, argv ...string) string {
		t.Helper()
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		out, err := l.Run(ctx, host, argv...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	files := l.HostDir("h2") + "/ssh"
	server, err := filepath.Abs("../../bin/sshd")
	if err != nil {
		t.Fatal(err)
	}
	run("h1", "rookery", "up", "--detach")
	run("h2", "sh", "-c", sshd, "sshd", files, server)
	run("h1", "sh", "-c", `mkdir -p /root/.ssh; mount -t tmpfs tmpfs /root/.ssh; echo "[10.77.0.2]:2222 $(cat $0/host.pub)" >/root/.ssh/known_hosts
		printf 'Host pi\n HostName 10.77.0.2\n Port 2222\n' >/root/.ssh/config`, files)
	said := run("h1", "rookery", "peers", "add", "--identity", files+"/user", "--name", "kitchen", "pi")
	for _, want := range []string{"amd64", "copying the program", "joining the cluster", "pi: is a peer"} {
		if !strings.Contains(said, want) {
			t.Errorf("it does not say %q:\n%s", want, said)
		}
	}
	eventually(t, patience, func() error {
		_, err := l.Run(t.Context(), "h1", "rookery", "wait", "--for=condition=Ready", "node/kitchen", "--timeout=5s")
		return err
	})
	if tokens := run("h1", "rookery", "token", "list"); strings.Count(tokens, "\n") != 1 {
		t.Errorf("a token is left:\n%s", tokens)
	}

	if testing.Short() {
		return
	}
	version := strings.Fields(run("h1", "rookery", "version"))[1]
	run("h2", "sh", "-c", older, "older", version)
	// As `peers add` has reached it, with Ctrl-C while the program is on its way.
	if said := run("h1", "bash", "-c", interrupted); !strings.Contains(said, "interrupted while copying the program") {
		t.Errorf("it says:\n%s", said)
	}
	run("h2", "sh", "-ec", "cd /usr/local/bin; while [ $(ls | wc -l) != 1 ]; do sleep 0.1; done; ./rookery down; ./rookery up --detach")
	// By the alias alone.
	run("h1", "rm", l.HostDir("h1")+"/rookery/ssh-targets.json")
	if said := run("h1", "rookery", "upgrade", "--identity", files+"/user"); !strings.Contains(said, "kitchen: copying the program") || !strings.Contains(said, "has version "+version) {
		t.Errorf("it says:\n%s", said)
	}
	if peers := run("h1", "rookery", "peers"); strings.Count(peers, version) != 2 {
		t.Errorf("not both have version %s:\n%s", version, peers)
	}
}
