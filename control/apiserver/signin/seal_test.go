package signin

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"testing"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
)

// What was sealed before the cluster changed its key can be opened after that; nothing else can.
func TestSeal(t *testing.T) {
	var keys []*ecdsa.PrivateKey
	for range 3 {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	sealed, err := seal{authentication.FixedKeys(keys[0])}.close(begun{State: "s", Verifier: "v"})
	if err != nil {
		t.Fatal(err)
	}
	if b, ok := (seal{authentication.FixedKeys(keys[1], keys[0])}).open(sealed); !ok || b.State != "s" || b.Verifier != "v" {
		t.Errorf("after a new key: %+v, %v", b, ok)
	}
	if _, ok := (seal{authentication.FixedKeys(keys[1], keys[2])}).open(sealed); ok {
		t.Error("opened with other keys")
	}
	for _, wrong := range []string{"", "?", "YQ", sealed[:len(sealed)-4], "AAAA" + sealed[4:]} {
		if _, ok := (seal{authentication.FixedKeys(keys[0])}).open(wrong); ok {
			t.Errorf("opened %q", wrong)
		}
	}
}
