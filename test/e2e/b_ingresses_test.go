package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// gate is a namespace with a server that answers 401 without ann's password, and 200 with it.
const gate = `
apiVersion: v1
kind: Namespace
metadata: {name: gate}
---
apiVersion: v1
kind: Pod
metadata: {name: gate, namespace: gate, labels: {app: gate}}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{name: www, emptyDir: {}}]
  containers:
  - name: c
    image: localhost/busybox:1
    volumeMounts: [{name: www, mountPath: /www}]
    command: [sh, -c, "cd /www; echo gate >index.html; echo /:ann:secret >conf; exec busybox httpd -f -p 8080 -c /www/conf"]
---
apiVersion: v1
kind: Service
metadata: {name: gate, namespace: gate}
spec: {selector: {app: gate}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: second, namespace: gate}
spec: {rules: [{host: gate.example, http: {paths: [{path: /whoami, pathType: Prefix, backend: {service: {name: gate, port: {number: 80}}}}]}}]}
`

const signedIn = `
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: signed-in
  namespace: hello
  annotations:
    nginx.ingress.kubernetes.io/auth-url: http://gate.gate.svc.cluster.local/
    nginx.ingress.kubernetes.io/auth-signin: https://gate.example/
    nginx.ingress.kubernetes.io/affinity: cookie
spec: {rules: [{host: app.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: hello, port: {number: 80}}}}]}}]}
`

// An Ingress is behind a server of another namespace, which cannot take a path of it until that is allowed.
func TestIngressKeepsItsHostAndItsSignIn(t *testing.T) {
	t.Parallel()
	t.Cleanup(func() {
		const undo = "rookery delete namespace gate --wait=false; rookery -n hello delete ingress signed-in; rookery annotate namespace hello rookery.io/share-with-"
		if _, err := shared.Run(context.Background(), "h1", "sh", "-c", undo); err != nil {
			t.Error(err)
		}
	})
	everyPeer := func(options, path, want string) (last string) {
		t.Helper()
		for _, h := range shared.Peers() {
			eventually(t, patience, func() (err error) {
				last, err = shared.Run(t.Context(), lab.Client, "sh", "-c", fmt.Sprintf("curl -si -m 10 -H 'Host: app.example' %s http://%s%s", options, h.IP, path))
				if err == nil && !strings.Contains(last, want) {
					err = fmt.Errorf("%s%s answers %q, want %q", h.IP, path, last, want)
				}
				return err
			})
		}
		return last
	}
	shared.Apply(t, "h1", gate)
	shared.Apply(t, "h2", signedIn)
	everyPeer("", "/", "Location: https://gate.example/?rd=http://app.example%2F")
	_, rest, _ := strings.Cut(everyPeer("-u ann:secret", "/", "Set-Cookie: INGRESSCOOKIE="), "Set-Cookie: ")
	cookie, _, _ := strings.Cut(rest, ";")
	_, pod, _ := strings.Cut(rest, "\r\n\r\n")
	if again := everyPeer("-u ann:secret -b "+cookie, "/", pod); strings.Contains(again, "Set-Cookie") {
		t.Errorf("with the cookie: %s", again)
	}

	// The older Ingress is edited to name the host.
	shared.Must(t, "h3", "rookery", "-n", "gate", "patch", "ingress", "second", "--type=json",
		`-p=[{"op":"replace","path":"/spec/rules/0/host","value":"app.example"}]`)
	labtest.Shows(t, shared.Lab, patience, "h1", "rookery -n gate get events", "app.example belongs to the namespace hello")
	labtest.Shows(t, shared.Lab, patience, "h2", "rookery status --json", "ingress/gate/second/served")
	everyPeer("", "/whoami", "302 Found")
	shared.Sh(t, "h1", "rookery annotate namespace hello rookery.io/share-with=gate")
	everyPeer("", "/whoami", "401 Unauthorized")

	shared.Sh(t, "h1", "rookery -n gate delete pod gate --wait=false")
	everyPeer("-u ann:secret", "/", "503 Service Unavailable")
	labtest.Shows(t, shared.Lab, patience, "h3", "rookery status --json", "the auth server gate.gate.svc.cluster.local is unreachable")
}
