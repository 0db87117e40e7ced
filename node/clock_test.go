package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	authv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	ktesting "k8s.io/client-go/testing"
)

func TestTokensAfterClockJump(t *testing.T) {
	inWorld(t, func(w *world) {
		issued := 0
		w.client.PrependReactor("create", "serviceaccounts", func(ktesting.Action) (bool, kruntime.Object, error) {
			issued++
			return true, &authv1.TokenRequest{Status: authv1.TokenRequestStatus{
				Token: string(rune('a' + issued)), ExpirationTimestamp: metav1.NewTime(time.Now().Add(time.Hour)),
			}}, nil
		})
		w.create(`
metadata: {name: a}
spec:
  containers:
  - {name: web, image: "localhost/hello:1", volumeMounts: [{name: v, mountPath: /v}]}
  volumes: [{name: v, projected: {sources: [{serviceAccountToken: {path: token}}]}}]
`)
		before := issued
		w.agent.RenewTokens()
		w.settle()
		if data, err := os.ReadFile(filepath.Join(w.dir, "uid-a", "volumes", "v", "token")); err != nil || issued != before+1 || string(data) != string(rune('a'+issued)) {
			t.Errorf("issued %d, then %d; the file says %q %v", before, issued, data, err)
		}
	})
}
