package ingress

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func (w *world) annotateService(name string, annotations map[string]string) {
	w.t.Helper()
	svc, err := w.client.CoreV1().Services("shop").Get(w.t.Context(), name, metav1.GetOptions{})
	must(w.t, err)
	svc.Annotations = annotations
	_, err = w.client.CoreV1().Services("shop").Update(w.t.Context(), svc, metav1.UpdateOptions{})
	must(w.t, err)
}

func TestCookieLeadsToOnePodOnEveryPeer(t *testing.T) {
	pods := []string{"a=" + backendServer(t, "a"), "b=" + backendServer(t, "b"), "c=" + backendServer(t, "c")}
	peers := []*world{newWorld(t, nil), newWorld(t, nil)}
	for _, w := range peers {
		w.service("web", pods...)
		w.ingress(ruleFor("web", `N/affinity: cookie, N/session-cookie-name: route, N/session-cookie-expires: "600"`, "a.example", "Prefix", "/app"))
		seen := map[string]bool{}
		poll.NoError(t, time.Minute, func() error {
			resp, _ := w.until(200, "http://a.example/app")
			if seen[resp.Header.Get("Backend")] = true; len(seen) < len(pods) {
				return fmt.Errorf("clients without a cookie get only %v", seen)
			}
			return nil
		})
	}
	first, _ := peers[0].until(200, "https://a.example/app")
	if c := first.Cookies(); len(c) != 1 || c[0].Name != "route" || c[0].Path != "/app" || c[0].MaxAge != 600 || !c[0].HttpOnly || !c[0].Secure {
		t.Fatalf("cookies: %v", c)
	}
	cookie, pod := "Cookie: route="+first.Cookies()[0].Value, first.Header.Get("Backend")
	for i := range 40 {
		resp, _, err := peers[i%2].ask("GET", "http://a.example/app", nil, cookie)
		if must(t, err); resp.Header.Get("Backend") != pod || len(resp.Cookies()) > 0 {
			t.Fatalf("after %s: %v", pod, resp.Header)
		}
	}
	peers[0].dead.Store(&pod)
	peers[0].changed <- struct{}{}
	poll.NoError(t, time.Minute, func() error {
		resp, _, err := peers[0].ask("GET", "http://a.example/app", nil, cookie)
		if err == nil && (resp.StatusCode != 200 || resp.Header.Get("Backend") == pod || len(resp.Cookies()) != 1) {
			err = fmt.Errorf("without its pod: %d %v", resp.StatusCode, resp.Header)
		}
		return err
	})
}

func TestAnnotationsOfAService(t *testing.T) {
	const traefik = "traefik.ingress.kubernetes.io/"
	secure := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer secure.Close()
	w := newWorld(t, nil)
	w.service("web", "n1="+secure.Listener.Addr().String())
	w.ingress(ruleFor("web", "", "a.example", "Prefix", "/"))
	w.until(400, "http://a.example/") // of the pod, which expects TLS
	w.annotateService("web", map[string]string{traefik + "service.serversscheme": "https", traefik + "service.sticky.cookie": "true"})
	if resp, _ := w.until(200, "http://a.example/"); !strings.HasPrefix(resp.Header.Get("Set-Cookie"), "_") {
		t.Errorf("got %v", resp.Header)
	}
	w.annotateService("web", map[string]string{"konghq.com/plugins": "key-auth"})
	w.until(503, "http://a.example/")
}
