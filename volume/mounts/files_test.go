package mounts

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestAStalledDownloadHoldsUpNoHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var released atomic.Bool
		g := &grant{fenced: func() error { return nil }, yields: func() error { return lifecycle.ErrLeaving }}
		g.undo = append(g.undo, func() error { released.Store(true); return nil })
		content := g.lend(t.Context(), strings.NewReader("data"))
		defer content.Close()
		if time.Sleep(2 * look); !released.Load() {
			t.Error("the volume is still held")
		}
		if _, err := io.ReadAll(content); err != lifecycle.ErrLeaving {
			t.Errorf("the download ends with %v", err)
		}
	})
}

func TestUsersDoNotWriteBehindAReleasedFolder(t *testing.T) {
	for _, c := range []struct {
		state   folder.State
		method  string
		by      sender
		refused bool
	}{
		{folder.Released, "PUT", fromUser, true},
		{folder.Released, "DELETE", fromUser, true},
		{folder.Importing, "POST", fromUser, true},
		{folder.Released, "GET", fromUser, false},
		{folder.Released, "PUT", fromPeer, false},
		{folder.Attached, "PUT", fromUser, false},
		{folder.Orphaned, "PUT", fromUser, false},
	} {
		claim := &v1.PersistentVolumeClaim{}
		claim.Name = "cfg"
		folder.Status{Peer: "h1", Path: "/srv/cfg", State: c.state}.Set(claim)
		w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, "/?path=a", nil)
		r.SetPathValue("name", claim.Name)
		New(Config{Client: fake.NewClientset(claim)}).serveFile(w, r, c.by)
		if strings.Contains(w.Body.String(), "h1:/srv/cfg") != c.refused {
			t.Errorf("%+v: %s", c, w.Body)
		}
	}
}

func TestVersionsTakeMoreRightsThanFiles(t *testing.T) {
	for _, c := range []struct{ method, query, lacks string }{
		{"GET", "op=versions", "create persistentvolumeclaims"},
		{"GET", "op=archive&snapshot", "create persistentvolumeclaims"},
		{"GET", "op=summary", "create pods"},
		{"POST", "op=restore&from=a", "update persistentvolumeclaims"},
		{"POST", "op=restore&from=a", "create volumesnapshots"},
	} {
		mux, w := http.NewServeMux(), httptest.NewRecorder()
		allowed := func(_ *http.Request, right authorizationv1.ResourceAttributes) error {
			if right.Namespace == "wiki" && right.Verb+" "+right.Resource == c.lacks {
				return reply.Errorf(http.StatusForbidden, "no")
			}
			return nil
		}
		New(Config{Client: fake.NewClientset()}).Register(mux, Access{Allowed: allowed})
		mux.ServeHTTP(w, httptest.NewRequest(c.method, "/rookery/v1/namespaces/wiki/files/data?path=a&"+c.query, nil))
		if w.Code != http.StatusForbidden {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}
