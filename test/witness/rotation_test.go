package witness

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// TestRotatedCA: the cluster gets another CA while it is used, one peer is off, and another is killed.
func TestRotatedCA(t *testing.T) {
	labtest.Soak(t)
	l := labtest.Start(t, "rotation", lab.Options{Peers: 3})
	token := strings.TrimSpace(labtest.Run(t, l, "h1", "rookery token create --quiet"))
	if err := l.Start(t.Context(), lab.Client, "--witness", "--join", l.Hosts[0].IP, "--token", token); err != nil {
		t.Fatal(err)
	}
	allAlive(t, l)
	oldKubeconfig := labtest.Run(t, l, "h1", "rookery kubeconfig")

	// A pod's program that read its ca.crt at its start, and a user who watches, go on to the end.
	watch, seen := watching(t, l, "h1")
	ask := program(t, l, "h1")
	if err := ask(); err != nil {
		t.Fatal(err)
	}
	oldToken := strings.TrimSpace(labtest.Run(t, l, "h1", "rookery create token default --duration=1h"))
	writes := func(host, name string) { labtest.Run(t, l, host, "rookery create configmap "+name) }

	if err := l.Kill(t.Context(), "h3"); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, patience, func() error {
		return shows(l, "h1", "rookery peers", "dead")
	})
	done := make(chan error, 1)
	go func() {
		out, err := l.Run(t.Context(), "h1", "rookery", "rotate", "ca", "--yes")
		t.Logf("rookery rotate ca:\n%s", out)
		done <- err
	}()
	killed, ended := false, false
	for i := 0; !ended; i++ {
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("rotate the CA: %v", err)
			}
			ended = true
		case <-time.After(time.Second):
		}
		if err := ask(); err != nil {
			t.Errorf("a program with the old ca.crt: %v", err)
		}
		writes("h1", fmt.Sprint("during-", i))
		if i == 3 && !killed {
			killed = true
			if err := l.Kill(t.Context(), "h2"); err != nil {
				t.Fatal(err)
			}
			if err := l.Start(t.Context(), "h2"); err != nil {
				t.Fatal(err)
			}
			// The Service may still lead to h2, which refuses connections until it listens.
			labtest.Eventually(t, patience, func() error { return shows(l, "h2", "rookery get --raw /readyz", "ok") })
		}
	}

	// Who was off gets in by its old certificate, and then has a new one.
	if err := l.Start(t.Context(), "h3"); err != nil {
		t.Fatal(err)
	}
	allAlive(t, l)
	mark := labtest.Run(t, l, "h1", "sha256sum "+l.HostDir("h1")+"/rookery/pki/ca.crt")[:64]
	for _, host := range []string{"h2", "h3", lab.Client} {
		labtest.Eventually(t, patience, func() error {
			return shows(l, "h1", "sha256sum "+l.HostDir(host)+"/rookery/pki/ca.crt", mark)
		})
	}
	writes("h3", "last")
	labtest.Eventually(t, patience, func() error {
		if !strings.Contains(seen(), "configmap/last") {
			return errors.New("who watches has not seen the last write")
		}
		return nil
	})
	select {
	case <-watch:
		t.Error("the watch was cut")
	default:
	}
	if err := ask(); err != nil {
		t.Errorf("a program with the old ca.crt, at the end: %v", err)
	}
	labtest.Eventually(t, patience, func() error {
		if _, err := l.Run(t.Context(), "h1", "rookery", "--kubeconfig=/dev/null", "--server=https://127.0.0.1:6443", "--insecure-skip-tls-verify", "--token="+oldToken, "auth", "whoami"); err == nil {
			return errors.New("a token from before is still accepted")
		}
		return nil
	})
	labtest.Eventually(t, patience, func() error { // for a minute at most, what the old CA signed is remembered
		if _, err := l.Run(t.Context(), "h1", "sh", "-c", "cat >/tmp/rotated.$$ <<'E'\n"+oldKubeconfig+"E\nKUBECONFIG=/tmp/rotated.$$ rookery get nodes; code=$?; rm /tmp/rotated.$$; exit $code"); err == nil {
			return errors.New("a kubeconfig of the old CA is still accepted")
		}
		return nil
	})
}

// allAlive waits for the three peers and the witness, of whom three vote.
func allAlive(t *testing.T, l *lab.Lab) {
	t.Helper()
	labtest.Eventually(t, patience, func() error {
		out, err := l.Run(t.Context(), "h1", "rookery", "peers")
		if err == nil && strings.Count(out, " alive ") != 4 {
			err = errors.New(out)
		}
		return err
	})
}

func shows(l *lab.Lab, host, line, want string) error {
	out, err := l.Run(context.Background(), host, strings.Fields(line)...)
	if err == nil && !strings.Contains(out, want) {
		err = fmt.Errorf("%s says:\n%s", line, out)
	}
	return err
}

// watching follows the ConfigMaps on a host: ended is closed when that ends, seen is what it has printed.
func watching(t *testing.T, l *lab.Lab, host string) (ended <-chan struct{}, seen func() string) {
	t.Helper()
	cmd, err := l.Command(t.Context(), host, "rookery", "get", "configmaps", "--watch", "-o", "name")
	if err != nil {
		t.Fatal(err)
	}
	out := &output{}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = out, out, time.Second // what nsenter has started outlives it
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { defer close(done); cmd.Wait() }()
	t.Cleanup(func() { cmd.Process.Kill(); <-done })
	return done, out.String
}

type output struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}

// program asks the API as a pod's does that knows it by the ca.crt of now: each time over a new connection. It reads its token
// again every minute, as client-go does.
func program(t *testing.T, l *lab.Lab, host string) func() error {
	t.Helper()
	roots := x509.NewCertPool()
	if ca := labtest.Run(t, l, host, `rookery get configmap kube-root-ca.crt -o jsonpath={.data.ca\.crt}`); !roots.AppendCertsFromPEM([]byte(ca)) {
		t.Fatalf("no CA: %s", ca)
	}
	labtest.Run(t, l, host, `rookery run asks --image=localhost/busybox:1 --overrides={"spec":{"nodeName":"`+host+`"}} -- sleep 1000000`)
	labtest.Run(t, l, host, "rookery wait --for=condition=Ready pod/asks --timeout=3m")
	var token string
	var read time.Time
	client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.DialFrom(ctx, host, network, address)
		},
	}}
	return func() error {
		if time.Since(read) > time.Minute {
			out, err := l.Run(t.Context(), host, "rookery", "exec", "asks", "--", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/token")
			if err != nil {
				return err
			}
			token, read = strings.TrimSpace(out), time.Now()
		}
		req, err := http.NewRequest(http.MethodGet, "https://10.43.0.1/api", nil)
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, body)
		}
		return err
	}
}
