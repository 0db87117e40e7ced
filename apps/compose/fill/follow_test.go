package fill

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
)

// withFiles is a fake clientset whose plain requests reach a server.
type withFiles struct {
	kubernetes.Interface
	core coreWithFiles
}

type coreWithFiles struct {
	corev1.CoreV1Interface
	client rest.Interface
}

func (w withFiles) CoreV1() corev1.CoreV1Interface { return w.core }
func (c coreWithFiles) RESTClient() rest.Interface { return c.client }

// serveFile serves the route for the only file of the site's volume. Its ETag is its content.
func (s *site) serveFile() kubernetes.Interface {
	name := filepath.Join(s.files, compose.ClaimedFile)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		content, err := os.ReadFile(name)
		switch {
		case err != nil, r.URL.Path != "/rookery/v1/namespaces/app/files/data":
			http.NotFound(w, r)
		case r.URL.Query().Get("op") == "stat":
			_, err = fmt.Fprintf(w, `{"etag": %q}`, content)
		case r.Header.Get("If-Match") != string(content):
			w.WriteHeader(http.StatusPreconditionFailed)
		case r.Method == http.MethodPut:
			content, err = io.ReadAll(r.Body)
			err = errors.Join(err, os.WriteFile(name, content, 0))
		default:
			_, err = w.Write(content)
		}
		if err != nil {
			s.t.Error(err)
		}
	}))
	s.t.Cleanup(server.Close)
	client := corev1.NewForConfigOrDie(&rest.Config{Host: server.URL, QPS: -1}).RESTClient()
	return withFiles{s.api, coreWithFiles{s.api.CoreV1(), client}}
}

func TestAWritableFileKeepsWritesAndFollowsEdits(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	f, ctx := Filler{API: s.serveFile(), Peers: s}, t.Context()
	ours, theirs := filepath.Join(s.source, "conf"), filepath.Join(s.files, compose.ClaimedFile)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	prepare := func() *compose.Plan {
		plan := &compose.Plan{Namespace: "app", Fills: []compose.Fill{{Claim: "data", Source: ours, Follows: true}}}
		claims, err := Claims(ctx, s.api, "app")
		must(errors.Join(err, f.Prepare(ctx, plan, claims)))
		return plan
	}
	up := func(want string, findings ...compose.Severity) *compose.Plan {
		t.Helper()
		plan := prepare()
		must(f.Run(ctx, plan))
		got, err := os.ReadFile(theirs)
		if string(got) != want || len(plan.Findings) != len(findings) ||
			len(findings) > 0 && plan.Findings[0].Severity != findings[0] {
			t.Fatalf("the volume has %q, want %q: %v, %v", got, want, plan.Findings, err)
		}
		return plan
	}
	s.write("conf", "first")
	up("first")
	s.write("conf", "edited")
	up("edited")
	must(os.WriteFile(theirs, []byte("written"), 0))
	up("written")

	s.write("conf", "merged")
	refused := up("written", compose.Refusal).Findings[0].Message
	claim, err := s.api.CoreV1().PersistentVolumeClaims("app").Get(ctx, "data", metav1.GetOptions{})
	must(errors.Join(err, f.record(ctx, claim, regexp.MustCompile(`content-\w+-\d+`).FindString(refused))))
	up("merged")

	must(os.Chmod(ours, 0o700))
	up("merged", compose.Warning)

	s.write("conf", "late")
	plan := prepare()
	must(os.WriteFile(theirs, []byte("meanwhile"), 0))
	if err := f.Run(ctx, plan); err == nil {
		t.Error("an edit has replaced a write that came after the comparison")
	}
}
