package authentication

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/serviceaccount"
)

func TestAStrangersTokenCostsLittleMemory(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys := FixedKeys(key)
	nobody := func(*http.Request) (*authenticator.Response, bool, error) { return nil, false, nil }
	authn, err := New(Config{
		Components: authenticator.RequestFunc(nobody), TokenKeys: keys, Secrets: fake.NewSimpleClientset().CoreV1(),
		Bound: struct {
			serviceaccount.ServiceAccountTokenGetter
		}{},
	})
	if err != nil {
		t.Fatal(err)
	}
	accepts := func(token string) bool {
		r := httptest.NewRequest(http.MethodGet, "/api", nil)
		r.Header["Authorization"] = []string{"Bearer " + token}
		_, ok, _ := authn.AuthenticateRequest(r)
		return ok || keys.Signed(token)
	}

	ann := &user.DefaultInfo{Name: "ann"}
	for i := range 1000 {
		ann.Groups = append(ann.Groups, fmt.Sprintf("%036d", i))
	}
	large, err := NewSessions(keys).Issue(ann, Session, time.Now().Add(time.Hour), time.Time{})
	if err != nil || !accepts(large) || !keys.Signed(large) {
		t.Errorf("a valid token of %d bytes is refused (%v)", len(large), err)
	}

	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	for _, levels := range []int{20_000, 350_000} {
		nested := `{"alg":"ES256","a":` + strings.Repeat("[", levels) + strings.Repeat("]", levels) + "}"
		for place, token := range map[string]string{
			"header":             encode(nested) + "." + encode("{}") + ".AA",
			"claims":             encode(`{"alg":"ES256"}`) + "." + encode(nested) + ".AA",
			"JSON serialization": `{"payload":"..","header":` + nested + "}",
		} {
			done := make(chan struct{})
			go func() { // with a fresh stack
				defer close(done)
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				accepted := accepts(token)
				runtime.ReadMemStats(&after)
				used := int(after.TotalAlloc-before.TotalAlloc) + int(after.StackInuse) - int(before.StackInuse)
				if accepted || used > 2*len(token)+512<<10 {
					t.Errorf("%d levels in the %s: accepted is %v, and it took %d bytes", levels, place, accepted, used)
				}
			}()
			<-done
		}
	}
}
