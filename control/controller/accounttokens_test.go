package controller

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"testing"

	"gopkg.in/go-jose/go-jose.v2/jwt"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
)

// A token that is signed with none of the keys is of no use: the controller makes another one if there is none.
func TestTokensOfOtherKeysAreDropped(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key := func() *ecdsa.PrivateKey {
		k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		ok(err)
		return k
	}
	now, before, longAgo := key(), key(), key()
	client := fake.NewClientset()
	secrets := informers.NewSharedInformerFactory(client, 0).Core().V1().Secrets()
	for name, k := range map[string]*ecdsa.PrivateKey{"now": now, "before": before, "long-ago": longAgo} {
		token, err := authentication.FixedKeys(k).Generator("test").GenerateToken(t.Context(), &jwt.Claims{}, struct{}{})
		ok(err)
		s := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: "default"}, Data: map[string][]byte{"token": []byte(token), "namespace": []byte("default")}}
		_, err = client.CoreV1().Secrets("default").Create(t.Context(), s, metav1.CreateOptions{})
		ok(err)
		ok(secrets.Informer().GetStore().Add(s))
	}
	ok(dropForeignTokens(t.Context(), client, secrets.Lister(), authentication.FixedKeys(now, before).Signed))
	for name, want := range map[string]bool{"now": true, "before": true, "long-ago": false} {
		s, err := client.CoreV1().Secrets("default").Get(t.Context(), name, metav1.GetOptions{})
		ok(err)
		if has := len(s.Data["token"]) > 0; has != want || string(s.Data["namespace"]) != "default" {
			t.Errorf("%s: the Secret has a token: %v, want %v", name, has, want)
		}
	}
}
