package mounts

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/spec"
)

// signer has issued its serial, unless that is empty.
type signer struct{ serial string }

func (s *signer) Certificate(ctx context.Context, _ *v1.Pod, _ string, source int) (key, chain []byte, err error) {
	if s.serial == "" || source != 1 {
		<-ctx.Done()
		return nil, nil, errors.New("not issued yet")
	}
	return []byte("key" + s.serial), []byte("chain" + s.serial), nil
}

func TestCertificateStaysUntilTheNextIsIssued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := New(t.TempDir(), &issuer{}, nil), &signer{}
		m.UseCertificates(s)
		pod := podOf(t, `volumes: [{name: v, projected: {sources: [{downwardAPI: {}},
  {podCertificate: {signerName: example.org/s, keyType: ED25519, keyPath: key, certificateChainPath: chain, credentialBundlePath: both}}]}}]`)
		dir := m.volumeDir(pod.UID, "v")
		const none = `volume "v": no certificate from the signer example.org/s, which has to run in the cluster: not issued yet`
		for _, step := range []struct {
			serial, torn, want string
			waits              time.Duration
		}{
			{"", "", none, signerTime},
			{"1", "", "both 644 key1chain1\nchain 644 chain1\nkey 644 key1", 0},
			{"", "", "both 644 key1chain1\nchain 644 chain1\nkey 644 key1", 0},
			{"2", "", "both 644 key2chain2\nchain 644 chain2\nkey 644 key2", 0},
			{"", "key", none, signerTime},
		} {
			if s.serial = step.serial; step.torn != "" {
				if err := os.Truncate(filepath.Join(dir, step.torn), 0); err != nil {
					t.Fatal(err)
				}
			}
			began, have := time.Now(), ""
			if next, err := m.Setup(t.Context(), pod, spec.PodInfo{}, objects{}); err != nil {
				have = err.Error()
			} else if have = strings.TrimSpace(tree(t, dir)); time.Until(next) != checkCertificate {
				t.Errorf("%+v: it looks again in %v", step, time.Until(next))
			}
			if have != step.want || time.Since(began) != step.waits {
				t.Errorf("%+v: after %v:\n%s", step, time.Since(began), have)
			}
		}
	})
}
