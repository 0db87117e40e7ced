package fleet

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// program stands for rookery on a machine whose files are below $ROOT. $ROOT/cluster says which cluster it has entered.
const program = `case $1 in
version) echo rookery 2 ;;
check) cat "$ROOT/findings"; ! grep -q ^fatal "$ROOT/findings" ;;
up)	if [ ! -e "$ROOT/cluster" ]; then
		if [ -n "$ROOKERY_JOIN" ]; then [ "$ROOKERY_TOKEN" = "$(cat "$ROOT/token")" ] || exit 1; echo joined >"$ROOT/cluster"
		elif [ -e "$ROOKERY_CONFIG.joining" ]; then exit 1
		else echo founded >"$ROOT/cluster"; fi
		cp -r "$ROOT/issued" "$ROOT/data/pki"
	fi
	touch "$ROOT/run/active" ;;
esac`

// systemctl stands for systemd. A start waits while $ROOT/offline exists, and reads the drop-in only then. If
// $ROOT/dies names the verb, the power fails at its end: the script that has called it goes no further.
const systemctl = `verb=$1
case "$*" in
"cat rookery") [ -e "$ROOT/etc/systemd/system/rookery.service" ] || exit 1 ;;
"enable -q rookery") touch "$ROOT/enabled" ;;
disable*) rm -f "$ROOT/enabled" "$ROOT/run/active" ;;
is-active*) [ -e "$ROOT/run/active" ] || exit 3 ;;
"start rookery" | "restart rookery")
	while [ -e "$ROOT/offline" ]; do touch "$ROOT/waits"; sleep 0.02; done
	unset ROOKERY_JOIN ROOKERY_TOKEN
	if [ -e "$ROOT/run/systemd/system/rookery.service.d/join.conf" ]; then set -a; . "$ROOT/run/rookery-join"; fi
	rookery up || exit 1 ;;
esac
if [ "$verb" = "$(cat "$ROOT/dies" 2>/dev/null)" ]; then rm "$ROOT/dies"; kill -KILL $PPID; fi`

// ssh runs the command here, with the paths that it writes to moved below $ROOT.
const ssh = `case "$*" in *"-O exit"*) exit ;; esac; for command; do :; done
exec sh -c "$(printf %s "$command" | sed "s#/run/#$ROOT&#g; s#/etc/systemd/#$ROOT&#g; s#/usr/local/bin/#$ROOT&#g")"`

// machine is one with systemd and Podman, and an earlier version of the program.
type machine struct {
	t    *testing.T
	root string
	said bytes.Buffer
	// interrupt is called with each line that the operator prints.
	interrupt func(line string)
}

func newMachine(t *testing.T) *machine {
	m := &machine{t: t, root: t.TempDir()}
	for name, script := range map[string]string{
		"usr/local/bin/rookery": strings.Replace(program, "rookery 2", "rookery 1", 1), "offer": program, "bin/ssh": ssh,
		"bin/systemctl": systemctl, "bin/id": "echo 0", "bin/sudo": "exit 1", "bin/podman": "", "bin/journalctl": "", "bin/sync": "",
	} {
		m.write(name, "#!/bin/sh\n"+script+"\n")
	}
	public, key, err := ed25519.GenerateKey(rand.Reader)
	m.must(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "system:node:kitchen"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	m.must(err)
	for _, name := range []string{"issued/peer.crt", "issued/ca.crt"} {
		m.write(name, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	}
	for _, name := range []string{"run/systemd/system/.keep", "data/.keep", "findings"} {
		m.write(name, "")
	}
	m.write("config.yaml", m.config())
	t.Setenv("ROOT", m.root)
	t.Setenv("TMPDIR", m.root)
	t.Setenv("ROOKERY_CONFIG", m.path("config.yaml"))
	t.Setenv("PATH", m.path("bin")+":"+m.path("usr/local/bin")+":"+os.Getenv("PATH"))
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatalf("%v\nafter:\n%s", err, &m.said)
	}
}

func (m *machine) config() string          { return "data-dir: " + m.path("data") + "\n" }
func (m *machine) path(name string) string { return filepath.Join(m.root, name) }

func (m *machine) write(name, text string) {
	m.must(errors.Join(os.MkdirAll(filepath.Dir(m.path(name)), 0o755), os.WriteFile(m.path(name), []byte(text), 0o755)))
}

func (m *machine) has(name string) bool {
	_, err := os.Stat(m.path(name))
	return err == nil
}

// Has implements [machines.Cluster].
func (m *machine) Has(peer string, _ *x509.Certificate) bool {
	entered, _ := os.ReadFile(m.path("cluster")) // without the file it is in none
	return peer == "kitchen" && string(entered) == "joined\n"
}

// Write implements io.Writer, for the operator's lines.
func (m *machine) Write(line []byte) (int, error) {
	if m.interrupt != nil {
		m.interrupt(string(line))
	}
	return m.said.Write(line)
}

// add is `peers add`, with a token that ends with it.
func (m *machine) add(ctx context.Context) error {
	token := rand.Text()
	m.write("token", token)
	defer m.write("token", "revoked")
	o := Operator{Offer: machines.Offer{Version: "2", Program: m.path("offer")}, Targets: machines.Targets(m.path("targets")), Out: m}
	found, err := machines.Here().Look(m.t.Context())
	m.must(err)
	o.Offer.Arch = found.Arch
	wish := machines.Wish{Name: "kitchen", Config: m.config(), Join: "192.0.2.1", Token: token, Cluster: m}
	return o.Add(ctx, []string{"pi"}, "", wish, "")
}

// reboot starts the unit whether or not this command has enabled it: somebody else may have.
func (m *machine) reboot() {
	m.must(os.RemoveAll(m.path("run")))
	m.write("run/systemd/system/.keep", "")
	if err := exec.Command("systemctl", "start", "rookery").Run(); err != nil && m.has("cluster") {
		m.t.Fatalf("the peer does not start: %v", err)
	}
}

// completes checks that one more `peers add` leaves a member that runs, and starts at boot.
func (m *machine) completes() {
	m.t.Helper()
	m.interrupt = nil
	m.must(m.add(m.t.Context()))
	if !m.Has("kitchen", nil) || !m.has("enabled") || !m.has("run/active") {
		m.t.Fatalf("member: %v, enabled: %v, runs: %v\n%s", m.Has("kitchen", nil), m.has("enabled"), m.has("run/active"), &m.said)
	}
	for _, name := range []string{"config.yaml.joining", "run/rookery-join", "run/systemd/system/rookery.service.d/join.conf"} {
		if m.has(name) {
			m.t.Errorf("%s is left", name)
		}
	}
}

func TestAddIsRepeatedAfterEachStep(t *testing.T) {
	for _, next := range []string{"setting up", "writing the configuration", "naming it", "checking", "joining", "is a peer"} {
		t.Run(next, func(t *testing.T) {
			m := newMachine(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			m.interrupt = func(line string) {
				if strings.Contains(line, next) {
					cancel()
				}
			}
			if err := m.add(ctx); err == nil {
				t.Fatalf("it was not interrupted:\n%s", &m.said)
			}
			m.reboot()
			m.completes()
		})
	}
}

func TestAddIsRepeatedAfterAPowerCutWhileItJoins(t *testing.T) {
	for _, verb := range []string{"daemon-reload", "restart", "enable"} {
		t.Run(verb, func(t *testing.T) {
			m := newMachine(t)
			m.interrupt = func(line string) {
				if strings.Contains(line, "joining") {
					m.write("dies", verb)
				}
			}
			if err := m.add(t.Context()); err == nil {
				t.Fatalf("it was not interrupted:\n%s", &m.said)
			}
			m.reboot()
			m.completes()
		})
	}
}

func TestAddIsRepeatedWhileTheUnitWaitsForTheNetwork(t *testing.T) {
	m := newMachine(t)
	m.write("offline", "")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- m.add(ctx) }()
	poll.Until(t, time.Minute, "the unit waits", func() bool { return m.has("waits") })
	cancel()
	if err := <-done; err == nil || !strings.Contains(err.Error(), "interrupted while joining") {
		t.Fatalf("ended with %v", err)
	}
	m.must(os.Remove(m.path("offline")))
	m.completes()
}

func TestAddRefusesAPeerOfAnotherCluster(t *testing.T) {
	m := newMachine(t)
	m.reboot()
	if err := m.add(t.Context()); err == nil || !strings.Contains(err.Error(), "no member of this cluster") || m.has("config.yaml.joining") {
		t.Errorf("ended with %v", err)
	}
}

func TestAddShowsWhatItsCheckFinds(t *testing.T) {
	const warning, fatal = "warn   btrfs  missing\n              -> install it\n", "fatal  kernel  too old\n              -> upgrade it\n"
	for _, findings := range []string{warning, fatal + strings.Repeat(warning, 15)} {
		m := newMachine(t)
		m.write("findings", findings+strings.Repeat("ok     disk  fine\n", 30))
		if err := m.add(t.Context()); (err != nil) != (findings != warning) || m.has("cluster") != (err == nil) {
			t.Errorf("ended with %v", err)
		}
		for line := range strings.Lines(findings) {
			if said := m.said.String(); !strings.Contains(said, strings.TrimSpace(line)) || strings.Contains(said, "fine") {
				t.Fatalf("want %q and nothing that is ok in:\n%s", line, said)
			}
		}
	}
}
